/** A client connection with the interface of a `MessagePort`. Messages arrive in order, or the port closes. */
export interface ClientPort {
  /** Why the port closed. `undefined` while it is open. */
  readonly whyClosed: string | undefined;
  on(event: 'message' | 'messageerror' | 'close', listener: (message: unknown) => void): unknown;
  /** @throws if the message cannot be serialized, such as a function or symbol */
  postMessage(message: unknown): void;
  /** Returns a promise while so much is unsent that no further response should be prepared. */
  room?(): Promise<void> | undefined;
  /** Lets a remote end in this thread use `engine` without messages. */
  offer?(engine: object): void;
  /** What the remote end has offered, while no message is in transit in either direction. */
  readonly offered?: object | undefined;
  /** The same at any time, for calls that need no order with the port's messages. */
  readonly twinOffer?: object | undefined;
  /** Calls `receive` when a message of this size would arrive, had the remote end in this thread posted it now. */
  asMessage?(bytes: number, receive: () => void): void;
  /** Closes the port after sending the messages already posted. */
  close(): void;
  ref(): void;
  unref(): void;
}
