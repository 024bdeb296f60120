import { errorDetails, formatErrorDetails } from '../../foundation/error-details.ts'
import type { LogFields, Logger } from '../../foundation/logger.ts'

const WINDOW_MS = 60_000
/**
 * Rate limits, in log entries per minute with the same event name. The first applies to each source (such as a worker),
 * the second to all sources together.
 */
const PER_SOURCE_MAX = 5
const PER_EVENT_MAX = 30

interface Window {
  readonly bySource: Map<unknown, number>
  written: number
  suppressed: number
}

/** The default logger: writes warnings and errors to stderr, rate-limited, and reports how many entries it suppressed. */
export function stderrLogger(write = (text: string): unknown => process.stderr.write(text)): Logger {
  const windows = new Map<unknown, Window>()
  const print = (level: string, text: string): unknown =>
    write(`${new Date().toISOString()} dure ${level}: ${printable(text)}\n`)

  const windowOf = (event: unknown): Window => {
    const open = windows.get(event)
    if (open !== undefined) return open
    const window: Window = { bySource: new Map(), written: 0, suppressed: 0 }
    windows.set(event, window)
    setTimeout(() => {
      windows.delete(event)
      if (window.suppressed === 0) return
      print('warning', `${window.suppressed} more "${event}" entries were suppressed in the last minute`)
    }, WINDOW_MS).unref()
    return window
  }

  const log = (level: string, { event, where, err }: LogFields, message: string): void => {
    // Audit records are never rate-limited.
    if (event === 'audit') return void print('audit', message)
    const window = windowOf(event)
    const count = window.bySource.get(where) ?? 0
    if (count >= PER_SOURCE_MAX || window.written >= PER_EVENT_MAX) {
      if (window.suppressed++ > 0) return
      print('warning', `further "${event}" entries are rate-limited; pass a logger to open() to get all`)
      return
    }
    window.bySource.set(where, count + 1)
    window.written++
    // Print no stack trace for a `DureError`, because its message already explains the problem.
    const hasStack = err instanceof Error && err.name !== 'DureError' && err.stack?.includes('\n') === true
    print(level, hasStack ? `${message}\n${formatErrorDetails(errorDetails(err))}` : message)
  }

  return {
    warn: (fields, message) => log('warning', fields, message),
    error: (fields, message) => log('error', fields, message),
  }
}

/**
 * Replaces control characters and indents continuation lines. Log messages quote user data, which must neither control
 * the terminal nor look like the start of another log entry.
 */
const printable = (text: string): string => text.replace(/[^\P{Cc}\n\t]/gu, '\uFFFD').replaceAll('\n', '\n  ')
