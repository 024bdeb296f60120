import type { LogFields, Logger } from '../../../foundation/logger.ts'

export type RecordedEntry = LogFields & { readonly level: string; readonly message: string }

/** A logger for tests. `events` lists the `event` of each warning and error, in order. */
export function recordingLogger(): Logger & { readonly entries: RecordedEntry[]; events(): unknown[] } {
  const entries: RecordedEntry[] = []
  const at = (level: string) => (fields: LogFields, message: string) =>
    void entries.push({ ...fields, level, message })
  return { entries, events: () => entries.map(({ event }) => event), warn: at('warn'), error: at('error') }
}
