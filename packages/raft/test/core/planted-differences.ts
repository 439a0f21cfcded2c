/** Edits of the stored 0.6.0 core: a name, a text and its replacement. None of them makes Raft unsafe. */
export const plantedDifferences: readonly (readonly [string, string, string])[] = [
  ['the send window is full one byte later', 'this.total >= this.maxBytes', 'this.total > this.maxBytes'],
  ["a heartbeat's commit index that is not recorded", 'progress.sentHeartbeat(commit);', ''],
  ['probing resumes after the index of a failed snapshot', 'progress.pendingSnapshot = 0;', ';'],
  ['a disk read that is requested twice', 'progress.fetching !== progress.next', 'true'],
  ['a snapshot is requested for an unresponsive member', 'if (!progress.recentActive)', 'if (false)'],
  ['an extra random number is drawn', 's.role = "preCandidate";', '$& s.random.nextInt(1);'],
  ['a missing trace event', 'trace(s, "BecomeLeader");', ''],
  ['a demoted voter does not become a learner', 'this.learnersNext.add(id);', ';'],
];
