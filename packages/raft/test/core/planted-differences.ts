/** Edits of the last release's core: a name, a text and its replacement. None of them makes Raft unsafe. */
export const plantedDifferences: readonly (readonly [string, string, string])[] = [
  ['the send window is full one byte later', 'this.bytes >= this.limits', 'this.bytes > this.limits'],
  ["a heartbeat's commit index that is not recorded", 'member.announcedCommit = commit;', ''],
  ['probing resumes after the index of a failed snapshot', 'const prevIndex = arrived ?', 'const prevIndex = true ?'],
  ['a disk read that is requested twice', 'member.fetching !== next', 'true'],
  ['a snapshot is requested for an unresponsive member', 'else if (member.active)', 'else'],
  ['an extra random number is drawn', 'if (role === "preCandidate")', '$& s.random.nextInt(1); $&'],
  ['a missing trace event', 'trace(s, "BecomeLeader");', ''],
  ['a demoted voter does not become a learner', 'learnersNext: having("learner")', 'learnersNext: []'],
];
