import type { Kv } from '@coterie/kv';
import type { Queue, Ticket } from './queue.js';
import { QueueView } from './queue-view.js';
import type { Session } from './session.js';
import { placeIn } from './unfenced.js';

/** The views of each store, by namespace and prefix. */
const byStore = new WeakMap<object, Map<string, QueueView>>();

/** The view of a queue that all waiters in this process share. */
export function viewOf(kv: Kv<string, Ticket>, queue: Queue, session: Session): QueueView {
  const { store, namespace } = placeIn(kv);
  const views = byStore.get(store) ?? new Map<string, QueueView>();
  byStore.set(store, views);
  const place = namespace + queue.prefix;
  const known = views.get(place);
  if (known !== undefined) return known;
  const view = new QueueView(kv, queue, session, () => views.delete(place));
  views.set(place, view);
  return view;
}
