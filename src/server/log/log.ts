import { redactErrorText } from '../../foundation/text/redact.ts'

/** A structured logger that writes one line of JSON per event. */
export interface Log {
  debug(event: string, fields?: LogFields): void
  info(event: string, fields?: LogFields): void
  warn(event: string, fields?: LogFields): void
  error(event: string, fields?: LogFields): void
}

export type LogFields = Readonly<Record<string, unknown>>

export const logLevels = ['debug', 'info', 'warn', 'error'] as const
export type LogLevel = (typeof logLevels)[number]

export interface LogOptions {
  /** The minimum level that is logged (default `info`). */
  readonly level?: LogLevel
  /** Fields added to every line, such as the node's id. */
  readonly fields?: LogFields
  /** Receives each line. By default it goes to stderr. */
  readonly write?: (line: string) => void
  readonly wallMs?: () => number
}

/**
 * A log of JSON lines: `time`, `level`, `event`, then the fields.
 *
 * ```ts
 * const log = createLog({ fields: { node: 1 } })
 * log.info('ready', { http: '127.0.0.1:8080' })
 * // {"time":"2026-01-01T00:00:00.000Z","level":"info","event":"ready","node":1,"http":"127.0.0.1:8080"}
 * ```
 *
 * `event` is a stable name, never a sentence with values in it. An error among the fields becomes its code, message and,
 * for bugs, its stack.
 */
export function createLog(options: LogOptions = {}): Log {
  const write = options.write ?? ((line: string) => process.stderr.write(line))
  const wallMs = options.wallMs ?? Date.now
  const from = logLevels.indexOf(options.level ?? 'info')
  const logAt = (level: LogLevel) => {
    if (logLevels.indexOf(level) < from) return () => {}
    return (event: string, fields?: LogFields) => {
      const time = new Date(wallMs()).toISOString()
      write(`${JSON.stringify({ time, level, event, ...options.fields, ...fields }, readable)}\n`)
    }
  }
  return { debug: logAt('debug'), info: logAt('info'), warn: logAt('warn'), error: logAt('error') }
}

function readable(_name: string, value: unknown): unknown {
  if (typeof value === 'string') return redactErrorText(value)
  if (typeof value === 'bigint') return value.toString()
  if (!(value instanceof Error)) return value
  const { code, outcome } = value as { code?: unknown; outcome?: unknown }
  // Expected errors (`DureError`) have an `outcome` field. Any other error is a bug, so its stack is logged too.
  return {
    code,
    outcome,
    message: value.message,
    cause: value.cause,
    stack: outcome === undefined ? value.stack : undefined,
  }
}
