/**
 * Receives a history of sessions as it is read, without an object per operation, so that millions are fast.
 * Empty transactions and sessions are not reported.
 */
export interface SessionsVisitor {
  /** Before the first transaction of each session: its number in the text, or counted from 0. */
  session(number: number): void
  /** Before the first operation of each transaction; `event` is the index that its call has among events. */
  transaction(event: number): void
  /** Numbers that a double cannot hold are bigints. */
  read(key: number | bigint, value: number | bigint): void
  write(key: number | bigint, value: number | bigint): void
  /** A write of a transaction that aborted, which `event` called. */
  abortedWrite(key: number | bigint, value: number | bigint, event: number): void
}

/** Consumes text in chunks, and reports its contents to a visitor. */
export interface SessionsReader {
  /** The line of the last reported item. */
  readonly line: number
  feed(chunk: string): void
  end(): void
}
