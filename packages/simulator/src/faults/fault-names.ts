/**
 * The fault families, in the order in which they start and stop. `crashes` follows the other member faults, because it
 * restarts all members after those are healed.
 */
export const familyNames = [
  'network',
  'disks',
  'clocks',
  'garbage',
  'membership',
  'failpoints',
  'errors',
  'damage',
  'setBacks',
  'crashes',
  'clients',
] as const;

/** A family of random faults. */
export type FamilyName = (typeof familyNames)[number];

/** A scripted fault scenario. */
export type DrillName =
  | 'deposed'
  | 'handover'
  | 'stall'
  | 'storeStall'
  | 'unevenStore'
  | 'changes'
  | 'lag'
  | 'overtaken'
  | 'backlog'
  | 'reads'
  | 'parting'
  | 'standstill'
  | 'usurper'
  | 'oldTerm'
  | 'lostDisk'
  | 'setBack'
  | 'flip'
  | 'block';
