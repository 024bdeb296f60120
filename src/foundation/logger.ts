/** Structured fields of a log entry. `event` is a stable name to search for, and `err` is the error, if there is one. */
export type LogFields = Readonly<Record<string, unknown>>

/**
 * Receives what Dure logs. A pino logger fits as it is, and so does `console`.
 *
 * ```ts
 * await using dure = await open({ directory: './data', logger: pino() })
 * ```
 */
export interface Logger {
  debug?(fields: LogFields, message: string): void
  info?(fields: LogFields, message: string): void
  warn(fields: LogFields, message: string): void
  error(fields: LogFields, message: string): void
}
