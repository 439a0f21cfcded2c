// Remote clients offer the same calls, so the types are defined in a package that both import.
export type { MemberChange, MemberInfo, Members } from '@coterie/session';
