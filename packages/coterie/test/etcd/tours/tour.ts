import { statusOf, type Cluster } from '../cluster.mjs';
import { Program, run } from '@coterie/test-support/programs';

/** Coterie's member ids are small numbers, so they are recognized by the text before them. */
const decimalMemberId = /(?<="(?:member_id|MemberID|leader)" ?: ?"?|"members":\[\{"ID":")\d+/g;
const hexMemberId = /(?<=move-leader |transferred from (?:\w+ to )?|^http:\S+, )[\da-f]+\b|^[\da-f]+(?=, started)/gm;

/** Runs commands against a cluster and records their output, with placeholders for ids and addresses. */
export class Tour {
  readonly cluster: Cluster;
  readonly #lines: string[] = [];
  readonly #aliases = new Map<string, string>();
  readonly #members = new Map<bigint, string>();
  readonly #background: Program[] = [];

  private constructor(cluster: Cluster) {
    this.cluster = cluster;
  }

  /** @returns the transcript */
  static async take(cluster: Cluster, steps: (tour: Tour) => Promise<void>): Promise<string> {
    const tour = new Tour(cluster);
    for (const member of cluster.members) {
      const { header } = await statusOf(member);
      tour.#members.set(BigInt(header.member_id), `<id of ${member.name}>`);
      tour.aliasId(BigInt(header.cluster_id), '<cluster>');
      tour.#aliases.set(new URL(member.url).host, `<${member.name}>`);
      tour.#aliases.set(new URL(member.peerUrl).host, `<peer ${member.name}>`);
    }
    try {
      await steps(tour);
    } catch (error) {
      // The transcript so far shows where the cause began.
      tour.note(`aborted: ${String(error)}`);
    } finally {
      await Promise.all(tour.#background.map((program) => program.stop()));
    }
    return tour.masked(tour.#lines.join('\n'));
  }

  /** Tools print ids in decimal, in hexadecimal, and padded to 16 digits with zeros or spaces. */
  aliasId(id: bigint, alias: string): void {
    const hex = id.toString(16);
    for (const text of [String(id), hex.padStart(16, '0'), hex.padStart(16, ' '), hex]) this.#aliases.set(text, alias);
  }

  masked(text: string): string {
    let result = text
      .replace(/(?<="(?:raft_term|RaftTerm)" ?: ?"?)[1-9]\d*/g, '<term>')
      .replace(decimalMemberId, (id) => this.#members.get(BigInt(id)) ?? id)
      .replace(hexMemberId, (id) => this.#members.get(BigInt(`0x${id}`)) ?? id);
    for (const [original, alias] of this.#aliases) {
      result = result.replace(new RegExp(`(?<![\\da-f])${original}(?![\\da-f])`, 'g'), alias);
    }
    return result;
  }

  note(...lines: string[]): void {
    this.#lines.push(...lines);
  }

  /**
   * Runs a command to its end, records it, and returns its standard output.
   *
   * @param options.tidy removes what may differ from the recorded output
   */
  async run(command: string[], options: { input?: string; tidy?: (output: string) => string } = {}): Promise<string> {
    const { input = '', tidy = (output) => output } = options;
    const { code, stdout, stderr } = await run(command, { input });
    this.note(`$ ${command.join(' ')}`, ...(input === '' ? [] : [input]));
    this.note(tidy(stdout + withoutLogs(stderr)), `exit ${code}`);
    return stdout;
  }

  /** Starts a command that keeps running. */
  start(command: string[]): Program {
    const program = new Program(command);
    this.#background.push(program);
    return program;
  }

  /** Records a started command, after it has exited by itself or on the signal. */
  async finish(program: Program, signal?: NodeJS.Signals): Promise<void> {
    if (signal !== undefined) program.child.kill(signal);
    const code = await program.exited;
    this.note(`$ ${program.child.spawnargs.join(' ')} &`, program.stdout + withoutLogs(program.stderr), `exit ${code}`);
  }
}

/** The Go client logs failed attempts, with timestamps. */
const withoutLogs = (stderr: string): string => stderr.replace(/^\{"level":.*\n/gm, '');
