import type { LogFields, Logger } from '../../foundation/logger.ts'
import type { Log, LogLevel } from './log.ts'

/** Adapts a server's `Log` to the `Logger` interface that building blocks, such as queues, use. */
export function blockLogger(log: Log): Logger {
  const at =
    (level: LogLevel) =>
    ({ event, ...fields }: LogFields, message: string): void =>
      log[level](String(event), { ...fields, message })
  return { debug: at('debug'), info: at('info'), warn: at('warn'), error: at('error') }
}
