import type { PendingCall } from './pending-calls.js';

/**
 * Calls in order, each in at most one list. A Set's discarded tables would keep ended calls and their messages alive
 * until a full garbage collection.
 */
export class CallList {
  first: PendingCall | undefined;
  last: PendingCall | undefined;
  size = 0;

  /** @param before default: at the end */
  add(call: PendingCall, before?: PendingCall): void {
    call.list = this;
    call.next = before;
    call.previous = before === undefined ? this.last : before.previous;
    if (call.previous === undefined) this.first = call;
    else call.previous.next = call;
    if (before === undefined) this.last = call;
    else before.previous = call;
    this.size++;
  }

  /** @returns whether the call was in this list */
  delete(call: PendingCall): boolean {
    if (call.list !== this) return false;
    const { previous, next } = call;
    if (previous === undefined) this.first = next;
    else previous.next = next;
    if (next === undefined) this.last = previous;
    else next.previous = previous;
    call.list = call.previous = call.next = undefined;
    this.size--;
    return true;
  }

  toArray(): PendingCall[] {
    const calls: PendingCall[] = [];
    for (let call = this.first; call !== undefined; call = call.next) calls.push(call);
    return calls;
  }
}
