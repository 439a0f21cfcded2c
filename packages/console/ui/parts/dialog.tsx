import type { ComponentChildren, VNode } from 'preact';
import { useEffect, useLayoutEffect, useRef, useState } from 'preact/hooks';
import { listen } from '../api.js';
import { sentence } from '../format.js';
import { fieldsOf, type Fields } from './layout.js';
import { Notice } from './states.js';

/** A modal form. It shows the data of the moment it was opened, so that the user confirms what they have seen. */
export interface Question {
  readonly body: ComponentChildren;
  /** The label of the submit button. Without it, the dialog only informs. */
  readonly confirm?: string | undefined;
  readonly danger?: boolean;
  /** The dialog stays open, and shows the error, if this rejects. */
  readonly run?: (field: Fields) => unknown;
  /** Shown while `run` is in progress. */
  readonly progress?: ComponentChildren;
  /** Announced after success. */
  readonly done?: string | (() => string);
}

type Titled = Question & { readonly title: string };

const toastMs = 4_000;
let show: ((question: Titled) => void) | undefined;

export function ask(title: string, question: Question): void {
  show?.({ ...question, title });
}

/** Opens a dialog whose content must be read first. */
export function askAfter<T>(title: string, loading: Promise<T>, questionOf: (data: T) => Question): void {
  loading.then(
    (data) => ask(title, questionOf(data)),
    (error: unknown) => ask(title, { body: <Notice tone="bad">{sentence((error as Error).message)}</Notice> }),
  );
}

/** Renders the open dialog, and the message of the last completed action. */
export function Dialogs(): VNode {
  const [open, setOpen] = useState<{ question: Titled; id: number }>();
  const [toast, setToast] = useState<{ text: string }>();
  show = (question) => setOpen((last) => ({ question, id: (last?.id ?? 0) + 1 }));
  useEffect(() => listen(window, 'hashchange', () => setOpen(undefined)), []);
  useEffect(() => {
    const timer = setTimeout(() => setToast(undefined), toastMs);
    return () => clearTimeout(timer);
  }, [toast]);
  const onClose = (): void => setOpen((last) => (last === open ? undefined : last));
  return (
    <>
      <div role="status">{toast && <p class="toast">{toast.text}</p>}</div>
      {open && (
        <Dialog key={open.id} question={open.question} onClose={onClose} onDone={(text) => setToast({ text })} />
      )}
    </>
  );
}

function Dialog({
  question,
  onClose,
  onDone,
}: {
  question: Titled;
  onClose: () => void;
  onDone: (text: string) => void;
}): VNode {
  const { title, body, confirm, danger, run, progress, done } = question;
  const dialog = useRef<HTMLDialogElement>(null);
  const [{ busy, error }, setState] = useState<{ busy?: boolean; error?: string }>({});
  useLayoutEffect(() => dialog.current?.showModal(), []);
  const submit = async (field: Fields): Promise<void> => {
    if (busy === true) return;
    setState({ busy: true });
    try {
      await run?.(field);
      if (done !== undefined) onDone(typeof done === 'string' ? done : done());
      dialog.current?.close();
    } catch (cause) {
      const message = sentence((cause as Error).message);
      // The user may have closed the dialog meanwhile, and must still learn of the failure.
      if (dialog.current?.open === true) setState({ error: message });
      else ask(title, { body: <Notice tone="bad">{message}</Notice> });
    }
  };
  return (
    <dialog ref={dialog} aria-labelledby="dialog-title" onClose={onClose}>
      <form onSubmit={(event) => void submit(fieldsOf(event))}>
        <h2 id="dialog-title">{title}</h2>
        {body}
        {busy === true && progress}
        <div role="alert">{error !== undefined && <Notice tone="bad">{error}</Notice>}</div>
        <div class="actions">
          <button type="button" onClick={() => dialog.current?.close()}>
            {confirm === undefined || busy === true ? 'Close' : 'Cancel'}
          </button>
          {confirm !== undefined && (
            <button class={danger === true ? 'solid danger' : 'solid'} aria-disabled={busy}>
              {busy === true ? 'Working…' : confirm}
            </button>
          )}
        </div>
      </form>
    </dialog>
  );
}
