/** How often a server announces that it is alive. Servers of 0.9.0 drop it after 10 s without a message. */
export const heartbeatMs = 5_000;
/** How often {@link ServerList.tick} is called. */
export const tickMs = 1_000;
const silentTicksMax = 10;

/**
 * The other servers of a namespace. Silence is counted in ticks and not by a clock, so that neither a step of the
 * system clock nor a pause of this process makes the others look dead.
 */
export class ServerList {
  /** By server, the ticks since its last message. */
  readonly #silentTicks = new Map<string, number>();
  /** For each pending list of subscribers, the servers that have sent a message since, which may be newer. */
  readonly #heard = new Set<Set<string>>();
  readonly #onDeparture: (uid: string) => void;

  constructor(onDeparture: (uid: string) => void) {
    this.#onDeparture = onDeparture;
  }

  get uids(): string[] {
    return [...this.#silentTicks.keys()];
  }

  /** Records a message of a server. */
  hear(uid: string, isFarewell: boolean): void {
    for (const heard of this.#heard) heard.add(uid);
    if (isFarewell) this.#remove(uid);
    else this.#silentTicks.set(uid, 0);
  }

  tick(): void {
    for (const [uid, ticks] of this.#silentTicks)
      if (ticks < silentTicksMax) this.#silentTicks.set(uid, ticks + 1);
      else this.#remove(uid);
  }

  /**
   * Adds the subscribers, because heartbeats do not show when all are known. It drops no server: after a takeover or a
   * lost link, the list lacks live ones until they have attached again, and requests would succeed without them.
   */
  async addListed(list: () => Promise<string[]>): Promise<void> {
    const heard = new Set<string>();
    this.#heard.add(heard);
    const listed = await list().finally(() => this.#heard.delete(heard));
    for (const uid of listed) if (!heard.has(uid)) this.#silentTicks.set(uid, 0);
  }

  clear(): void {
    for (const uid of this.uids) this.#remove(uid);
  }

  #remove(uid: string): void {
    if (this.#silentTicks.delete(uid)) this.#onDeparture(uid);
  }
}
