import type { HistoryOrigin } from '../recorded-history.ts'

/** A file format for histories, with its description. */
interface HistoryFormatEntry {
  readonly name: string
  readonly description: string
  /**
   * The tool whose conventions, such as a register's initial value, checkers assume for this format. Dure's own files
   * name the tool in their header.
   */
  readonly origin: HistoryOrigin
}

/** Every readable format. */
export const historyFormats = [
  { name: 'dure', description: 'Dure’s JSON Lines format, with a header', origin: 'dure' },
  { name: 'edn', description: 'EDN, as written by Jepsen, Knossos and Elle', origin: 'jepsen' },
  { name: 'json', description: 'the same events in JSON, as an array or a stream', origin: 'jepsen' },
  { name: 'jepsen-log', description: "operations parsed from Jepsen's log output", origin: 'jepsen-log' },
  { name: 'porcupine', description: "EDN, as in Porcupine's key-value tests", origin: 'porcupine' },
  {
    name: 'isolation',
    description: 'sessions of reads and writes, as written by AWDIT and Plume',
    origin: 'isolation',
  },
] as const satisfies readonly HistoryFormatEntry[]

export type HistoryFormat = (typeof historyFormats)[number]['name']

export const origins: readonly HistoryOrigin[] = ['dure', 'jepsen', 'jepsen-log', 'porcupine', 'isolation']

export function isOrigin(value: unknown): value is HistoryOrigin {
  return (origins as readonly unknown[]).includes(value)
}

export function isHistoryFormat(value: unknown): value is HistoryFormat {
  return historyFormats.some(({ name }) => name === value)
}

/**
 * The tool whose conventions, such as a register's initial value, checkers assume for a format, unless the file names
 * another tool.
 */
export function originOf(format: HistoryFormat): HistoryOrigin {
  return historyFormats.find(({ name }) => name === format)!.origin
}

/** Lists all history formats for error messages: `dure (Dure’s JSON Lines format, with a header), edn (…)`. */
export function listFormats(): string {
  return historyFormats.map(({ name, description }) => `${name} (${description})`).join(', ')
}
