/**
 * How a member runs in place of its application, whose options are unknown (`coterie serve --data-dir`). It must not
 * replicate the defaults that it has instead. Unless it has the option `autopilot`, it also leaves all roles alone.
 */
export interface StandIn {
  /** Whether its record stays as it is, whatever its address and zone are. */
  readonly keepsRecord: boolean;
  /** Whether the application's options have a static list. */
  readonly hasList: boolean;
  /** The path at which its own port accepts connections, as the application's server did. */
  readonly path: string;
}
