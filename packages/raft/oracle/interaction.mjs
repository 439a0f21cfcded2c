// The interaction commands: a cluster whose every message, write and application happens when the test says so.
import { TextEncoder } from 'node:util';
import { defaultCoreConfig } from '../build/core/config.js';
import { encodeConfChange } from '../build/core/conf-change.js';
import { emptyConf } from '../build/core/membership.js';
import { valuesOf } from './data-driven.mjs';
import { describeEntry, describePicture, describeProgress, oldFormat, parseSteps } from './describe.mjs';
import { TestNode } from './node.mjs';

/**
 * @typedef {import('./data-driven.mjs').Stanza} Stanza
 * @typedef {import('./node.mjs').Parcel} Parcel
 *
 * @typedef {object} WorkKind
 * @property {string} title
 * @property {(it: Interaction, node: TestNode) => number} count How many steps are pending.
 * @property {(it: Interaction, node: TestNode) => void} step Does the oldest.
 */

const encoder = new TextEncoder();
const dropped = 'raft proposal dropped';
/** The published scripts settle in far fewer rounds. A core that never does fails its stanza. */
const roundsMax = 1_000;
const roleNames = {
  follower: 'StateFollower',
  preCandidate: 'StatePreCandidate',
  candidate: 'StateCandidate',
  leader: 'StateLeader',
};

const first = (/** @type {Stanza} */ stanza, /** @type {string} */ key) => valuesOf(stanza, key)?.[0];
const isTrue = (/** @type {Stanza} */ stanza, /** @type {string} */ key) => first(stanza, key) === 'true';
/** Bare numbers of a command line. @param {Stanza} stanza */
const numbers = (stanza) =>
  stanza.args.filter(({ key, values }) => /^\d+$/.test(key) && values.length === 0).map(({ key }) => Number(key));

/**
 * What a node can have pending, in the order in which `stabilize` handles it.
 * @type {Record<'ready' | 'inbox' | 'append' | 'apply', WorkKind>}
 */
const work = {
  ready: {
    title: 'handling Ready',
    count: (_, node) => Number(node.hasReady()),
    step: (it, node) => it.processReady(node),
  },
  inbox: {
    title: 'receiving messages',
    count: (it, node) => it.addressedTo(node.id).length,
    step: (it, node) => it.deliver(it.addressedTo(node.id).slice(0, 1)),
  },
  append: {
    title: 'processing append thread',
    count: (_, node) => node.appendWork.length,
    step: (it, node) => it.runOldest(node.appendWork, (item) => item.process()),
  },
  apply: {
    title: 'processing apply thread',
    count: (_, node) => node.applyWork.length,
    step: (it, node) => it.runOldest(node.applyWork, (item) => node.apply(item.entries)),
  },
};

class Interaction {
  /** @type {TestNode[]} */
  nodes = [];
  /** @type {Parcel[]} */
  network = [];
  /** @type {string[]} */
  output = [];
  quiet = false;
  indent = '';

  /** @param {Stanza} stanza @returns {string} */
  run(stanza) {
    const command = commands[stanza.command];
    if (command === undefined) throw new Error(`no such command: ${stanza.command}`);
    this.output = [];
    const level = first(stanza, 'log-level');
    const quiet = this.quiet;
    if (level !== undefined) this.quiet = level === 'none';
    const error = command(this, stanza);
    if (level !== undefined) this.quiet = quiet;
    if (error !== undefined) this.output.push(error);
    return this.output.length === 0 ? 'ok' : this.output.join('\n');
  }

  /** @param {string} text */
  print(text) {
    if (!this.quiet) for (const line of text.split('\n')) this.output.push(this.indent + line);
  }

  /** @param {string} title @param {() => void} action */
  section(title, action) {
    this.print(`> ${title}`);
    const { indent } = this;
    this.indent += '  ';
    action();
    this.indent = indent;
  }

  /** @param {number} id @returns {TestNode} */
  node(id) {
    const node = this.nodes[id - 1];
    if (node === undefined) throw new Error(`no such node: ${id}`);
    return node;
  }

  /** The nodes that a command names. @param {Stanza} stanza */
  named(stanza) {
    return numbers(stanza).map((id) => this.node(id));
  }

  /** @param {Stanza} stanza @returns {TestNode} */
  one(stanza) {
    return this.node(numbers(stanza)[0] ?? 0);
  }

  /**
   * Does one step on each named node, under a title if there is more than one.
   * @param {Stanza} stanza
   * @param {WorkKind} kind
   */
  stepEach(stanza, { title, step }) {
    const nodes = this.named(stanza);
    for (const node of nodes) {
      if (nodes.length > 1) this.section(`${node.id} ${title}`, () => step(this, node));
      else step(this, node);
    }
  }

  /** @param {TestNode} node */
  processReady(node) {
    const { text, parcels } = node.processReady();
    this.print(text);
    this.network.push(...parcels);
  }

  /**
   * @template {{ picture: Parcel['picture'], responses: Parcel[] }} Item
   * @param {Item[]} queue of a storage thread
   * @param {(item: Item) => void} perform
   */
  runOldest(queue, perform) {
    const item = queue.shift();
    if (item === undefined) {
      this.print('the thread is idle');
      return;
    }
    perform(item);
    this.network.push(...item.responses);
    const responses = item.responses.map(({ picture }) => describePicture(picture));
    this.print(['Processing:', describePicture(item.picture), 'Responses:', ...responses].join('\n'));
  }

  /** @param {number} id @param {string} [type] */
  addressedTo(id, type) {
    return this.network.filter(({ to, picture }) => to === id && (type === undefined || picture.type === type));
  }

  /** Takes a parcel off the network and prints it. @param {Parcel} parcel */
  unload(parcel, prefix = '') {
    this.network = this.network.filter((other) => other !== parcel);
    this.print(prefix + describePicture(parcel.picture));
  }

  /** @param {Parcel[]} parcels */
  deliver(parcels) {
    for (const parcel of parcels) {
      this.unload(parcel);
      const refusal = this.node(parcel.to).receive(parcel);
      if (refusal !== undefined) this.print(refusal);
    }
  }

  /** @param {Stanza} stanza */
  deliverAndDrop(stanza) {
    const type = first(stanza, 'type');
    const before = this.network.length;
    for (const id of numbers(stanza)) this.deliver(this.addressedTo(id, type));
    for (const id of valuesOf(stanza, 'drop') ?? []) {
      const remote = this.addressedTo(Number(id), type).filter(({ local }) => local === undefined);
      for (const parcel of remote) this.unload(parcel, 'dropped: ');
    }
    if (this.network.length === before) this.print('nothing on the network matches');
  }

  /** Does the steps that are pending now, under one title. @param {TestNode} node @param {WorkKind} kind */
  drain(node, { title, count, step }) {
    const steps = count(this, node);
    if (steps === 0) return;
    this.section(`${node.id} ${title}`, () => {
      for (let i = 0; i < steps; i++) step(this, node);
    });
  }

  /** @param {TestNode[]} nodes */
  stabilize(nodes) {
    const agenda = Object.values(work).flatMap((kind) => nodes.map((node) => ({ kind, node })));
    for (let round = 0; agenda.some(({ kind, node }) => kind.count(this, node) > 0); round++) {
      if (round === roundsMax) throw new Error(`work is still pending after ${roundsMax} rounds`);
      for (const { kind, node } of agenda) this.drain(node, kind);
    }
  }

  /** @param {Stanza} stanza */
  addNodes(stanza) {
    const ids = (/** @type {string} */ key) => (valuesOf(stanza, key) ?? []).map(Number);
    const index = Number(first(stanza, 'index') ?? 0);
    const start = { index, term: index > 0 ? 1 : 0 };
    const conf = { ...emptyConf, voters: ids('voters'), learners: ids('learners') };
    const config = {
      ...defaultCoreConfig,
      electionTicks: 3,
      heartbeatTicks: 1,
      preVote: isTrue(stanza, 'prevote'),
      checkQuorum: isTrue(stanza, 'checkquorum'),
      stepDownOnRemoval: isTrue(stanza, 'step-down-on-removal'),
      trustConfChanges: isTrue(stanza, 'disable-conf-change-validation'),
      maxInflightMessages: Number(first(stanza, 'inflight') ?? 2 ** 31 - 1),
      maxCommittedBytes: Number(first(stanza, 'max-committed-size-per-ready') ?? Number.MAX_SAFE_INTEGER),
      maxAppendBytes: Number.MAX_SAFE_INTEGER,
      maxInflightBytes: Number.MAX_SAFE_INTEGER,
    };
    const options = {
      asyncStorage: isTrue(stanza, 'async-storage-writes'),
      leaseReads: first(stanza, 'read-only') === 'lease-based',
    };
    for (let count = numbers(stanza)[0] ?? 0; count > 0; count--) {
      const id = this.nodes.length + 1;
      const random = { nextInt: (/** @type {number} */ n) => id % n };
      const hardState = { term: 0, vote: 0, commit: index };
      const init = { id, config, random, hardState, conf, start, entries: [], applied: index };
      this.nodes.push(new TestNode(init, options));
    }
  }

  /** @param {TestNode} node @param {import('../build/core/messages.js').Entry['kind']} kind @param {Uint8Array} data */
  forward(node, kind, data) {
    const { core } = node;
    if (core.leader === 0 || core.isLeader) return dropped;
    const entries = [{ term: 0, index: 0, kind, data }];
    /** @type {import('../build/core/messages.js').Message} */
    const message = { type: 'propose', group: 0, from: node.id, to: core.leader, term: 0, entries };
    node.outbox.push({
      to: core.leader,
      message,
      picture: { type: 'MsgProp', from: node.id, to: core.leader, entries },
    });
    return undefined;
  }

  /** @param {Stanza} stanza */
  propose(stanza) {
    const node = this.one(stanza);
    const data = encoder.encode(stanza.args[1]?.key ?? '');
    const result = node.act(() => node.core.propose([data]));
    if (result.ok) return undefined;
    return result.reason === 'notLeader' ? this.forward(node, 'normal', data) : dropped;
  }

  /** @param {Stanza} stanza */
  proposeConfChange(stanza) {
    const node = this.one(stanza);
    const transition = /** @type {'auto' | 'implicit' | 'explicit'} */ (first(stanza, 'transition') ?? 'auto');
    const change = { transition, steps: parseSteps(stanza.body.join(' ')) };
    const data = encodeConfChange(change, isTrue(stanza, 'v1') ? oldFormat : new Uint8Array(0));
    const result = node.act(() => node.core.proposeConfChange(data));
    if (result.ok) return undefined;
    if (result.reason === 'notLeader') return this.forward(node, 'conf', data);
    if (['noLeader', 'transferring', 'removed', 'quota'].includes(result.reason)) return dropped;
    // Our core says why it refuses a change; etcd's puts an empty entry in its place.
    node.act(() => node.core.propose([new Uint8Array(0)]));
    return undefined;
  }
}

/** @type {Record<string, (it: Interaction, stanza: Stanza) => string | undefined | void>} */
const commands = {
  'add-nodes': (it, stanza) => it.addNodes(stanza),
  campaign: (it, stanza) => {
    const node = it.one(stanza);
    node.act(() => node.core.campaign());
  },
  compact: (it, stanza) => {
    it.one(stanza).compact(numbers(stanza)[1] ?? 0);
    printLog(it, it.one(stanza));
  },
  'deliver-msgs': (it, stanza) => it.deliverAndDrop(stanza),
  'forget-leader': (it, stanza) => {
    const node = it.one(stanza);
    // etcd refuses under lease reads, which our core does not have.
    if (!node.options.leaseReads) node.act(() => node.core.forgetLeader());
  },
  'log-level': (it, stanza) => {
    it.quiet = stanza.args[0]?.key === 'none';
  },
  'process-append-thread': (it, stanza) => it.stepEach(stanza, work.append),
  'process-apply-thread': (it, stanza) => it.stepEach(stanza, work.apply),
  'process-ready': (it, stanza) => it.stepEach(stanza, work.ready),
  propose: (it, stanza) => it.propose(stanza),
  'propose-conf-change': (it, stanza) => it.proposeConfChange(stanza),
  'raft-log': (it, stanza) => printLog(it, it.one(stanza)),
  'raft-state': (it) => {
    for (const { core, inner } of it.nodes) {
      const voter = inner.members.isVoter(core.id) ? 'Voter' : 'Non-Voter';
      it.print(`${core.id}: ${roleNames[core.role]} (${voter}) Term:${core.term} Lead:${core.leader}`);
    }
  },
  'report-unreachable': (it, stanza) => {
    const [on, of] = it.named(stanza);
    on?.act(() => on.core.reportUnreachable(of?.id ?? 0));
  },
  'send-snapshot': (it, stanza) => {
    const [from, to] = it.named(stanza);
    if (from === undefined || to === undefined) return;
    const parcel = from.snapshotParcel(to.id);
    it.network.push(parcel);
    it.print(describePicture(parcel.picture));
  },
  'set-randomized-election-timeout': (it, stanza) => {
    it.one(stanza).inner.electionTimeout = Number(first(stanza, 'timeout'));
  },
  stabilize: (it, stanza) => {
    const named = it.named(stanza);
    it.stabilize(named.length > 0 ? named : it.nodes);
  },
  status: (it, stanza) => {
    for (const each of it.one(stanza).core.status().progress) it.print(describeProgress(each));
  },
  'tick-election': (it, stanza) => tick(it.one(stanza), 'electionTicks'),
  'tick-heartbeat': (it, stanza) => tick(it.one(stanza), 'heartbeatTicks'),
  'transfer-leadership': (it, stanza) => {
    const from = it.node(Number(first(stanza, 'from')));
    from.act(() => from.core.transferLeadership(Number(first(stanza, 'to'))));
  },
};

/** @param {TestNode} node @param {'electionTicks' | 'heartbeatTicks'} length */
function tick(node, length) {
  for (let left = node.inner.config[length]; left > 0; left--) node.act(() => node.core.tick());
}

/** @param {Interaction} it @param {TestNode} node */
function printLog(it, { stored, start }) {
  if (stored.length === 0) it.print(`log is empty: first index=${start.index + 1}, last index=${start.index}`);
  for (const entry of stored) it.print(describeEntry(entry));
}

export const interactionCommands = Object.keys(commands);

/** @returns {(stanza: Stanza) => string} */
export function interactionRunner() {
  const interaction = new Interaction();
  return (stanza) => interaction.run(stanza);
}
