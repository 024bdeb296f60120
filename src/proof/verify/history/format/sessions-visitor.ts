/**
 * Callbacks that receive sessions, transactions and operations as a history is parsed. They avoid allocating an object
 * for each of possibly millions of operations. Empty transactions and sessions are not reported.
 */
export interface SessionsVisitor {
  /**
   * Called before the first transaction of each session. If the file does not number its sessions, they are numbered
   * from 0.
   */
  session(number: number): void
  /** Called before the first operation of each transaction. `event` is the index of the transaction's call event. */
  transaction(event: number): void
  /** Called for each read of the current transaction. Keys and values beyond the safe integer range are bigints. */
  read(key: number | bigint, value: number | bigint): void
  write(key: number | bigint, value: number | bigint): void
  /** Reports a write of an aborted transaction. `event` is the index of that transaction's call event. */
  abortedWrite(key: number | bigint, value: number | bigint, event: number): void
}

/** Consumes text in chunks, and reports its contents to a visitor. */
export interface SessionsReader {
  /** The line number in the input of the item that was last passed to the visitor. */
  readonly line: number
  feed(chunk: string): void
  end(): void
}
