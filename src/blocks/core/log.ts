import { errorDetails, errorFromDetails } from '../../foundation/error-details.ts'
import type { LogEventName } from '../../foundation/log-events.ts'
import { type LogFields, type Logger, writeEntry } from '../../foundation/logger.ts'
import { redactPasswords } from '../../foundation/text/redact.ts'

/**
 * The structured fields of a log entry. `event` is a stable name for what happened, `where` names the block (such as
 * `queue mails`), and `err` may be any thrown value.
 */
export interface EntryFields extends LogFields {
  readonly event: LogEventName
  readonly where?: string
  readonly err?: unknown
}

/**
 * Maximum number of warnings that `warnOnce` remembers. It bounds memory when the warnings' keys come from user data.
 */
const REMEMBERED_WARNINGS_MAX = 10_000

/** The logger of the blocks. It redacts passwords, and never throws. */
export class Log {
  readonly #logger: Logger | undefined
  readonly #warned = new Set<string>()

  constructor(logger: Logger | undefined) {
    this.#logger = logger
  }

  debug(fields: EntryFields, message: string): void {
    this.#write('debug', fields, message)
  }

  info(fields: EntryFields, message: string): void {
    this.#write('info', fields, message)
  }

  /** Logs an audit record at `info` level. It must not be dropped, so a logger without `info` gets it as a warning. */
  audit(fields: Omit<EntryFields, 'event'>, message: string): void {
    this.#write(this.#logger?.info === undefined ? 'warn' : 'info', { ...fields, event: 'audit' }, message)
  }

  warn(fields: EntryFields, message: string): void {
    this.#write('warn', fields, message)
  }

  error(fields: EntryFields, message: string): void {
    this.#write('error', fields, message)
  }

  /**
   * Logs a warning once per `key`, which defaults to the message. Use it for application mistakes that would otherwise
   * be logged on every call.
   */
  warnOnce(fields: EntryFields, message: string, key = message): void {
    if (this.#warned.has(key)) return
    if (this.#warned.size >= REMEMBERED_WARNINGS_MAX) this.#warned.clear()
    this.#warned.add(key)
    this.warn(fields, message)
  }

  #write(level: keyof Logger, fields: EntryFields, message: string): void {
    const logger = this.#logger
    if (logger?.[level] === undefined) return
    const safe = 'err' in fields ? { ...fields, err: errorFromDetails(errorDetails(fields.err)) } : fields
    try {
      const written = writeEntry(logger, level, safe, redactPasswords(message))
      if (written instanceof Promise) written.catch(ignoreLoggerFailure)
    } catch {
      ignoreLoggerFailure()
    }
  }
}

/** The failure of a logger cannot be logged, and must not stop the worker. */
function ignoreLoggerFailure(): void {}
