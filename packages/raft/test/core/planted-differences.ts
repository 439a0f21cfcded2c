/** Edits of the stored 0.6.0 core: a name, a text and its replacement. None of them makes Raft unsafe. */
export const plantedDifferences: readonly (readonly [string, string, string])[] = [
  ['a window that is full one byte later', 'this.total >= this.maxBytes', 'this.total > this.maxBytes'],
  ["a heartbeat's commit index that is not recorded", 'progress.sentHeartbeat(commit);', ''],
  ['a probe after a snapshot that never arrived', 'progress.pendingSnapshot = 0;', ';'],
  ['a disk read that is requested twice', 'progress.fetching !== progress.next', 'true'],
  ['a snapshot for a silent member', 'if (!progress.recentActive)', 'if (false)'],
  ['one more random draw', 's.role = "preCandidate";', '$& s.random.nextInt(1);'],
  ['a missing trace event', 'trace(s, "BecomeLeader");', ''],
  ['a demoted voter that is forgotten', 'this.learnersNext.add(id);', ';'],
];
