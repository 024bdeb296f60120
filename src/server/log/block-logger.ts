import type { LogFields, Logger } from '../../foundation/logger.ts'
import type { Log, LogLevel } from './log.ts'

/** Writes what the blocks log to a server's log. */
export function blockLogger(log: Log): Logger {
  const at =
    (level: LogLevel) =>
    ({ event, ...fields }: LogFields, message: string): void =>
      log[level](String(event), { ...fields, message })
  return { debug: at('debug'), info: at('info'), warn: at('warn'), error: at('error') }
}
