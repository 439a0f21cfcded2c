/** The current and former members of a run, and their places in the network. */
export class Roster {
  readonly founders: readonly string[];
  readonly #current: string[];
  readonly #former: string[] = [];
  /** Of the members that joined. A founder's place has the founder's name. */
  readonly #places = new Map<string, string>();
  /** The longest unused first. Places are reused, so a new member may get a former member's address. */
  readonly #free: string[];

  constructor(founders: readonly string[], spares: readonly string[]) {
    this.founders = founders;
    this.#current = [...founders];
    this.#free = [...spares];
  }

  get current(): readonly string[] {
    return [...this.#current];
  }

  get former(): readonly string[] {
    return [...this.#former];
  }

  placeOf(name: string): string {
    return this.#places.get(name) ?? name;
  }

  /** @returns a name that no member has had */
  add(): string {
    const place = this.#free.shift();
    if (place === undefined) throw new Error('no address is free for another member');
    const name = `${place}-${this.#places.size + 1}`;
    this.#places.set(name, place);
    this.#current.push(name);
    return name;
  }

  drop(name: string): void {
    this.#current.splice(this.#current.indexOf(name), 1);
    this.#former.push(name);
    this.#free.push(this.placeOf(name));
  }
}
