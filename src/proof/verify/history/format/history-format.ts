import type { HistoryOrigin } from '../recorded-history.ts'

/** A file format for histories, with its description. */
interface HistoryFormatEntry {
  readonly name: string
  readonly description: string
  /**
   * The tool that is assumed to have recorded files of this format. It determines checker defaults, such as a
   * register's initial value. A file that Dure wrote names the tool in its header instead.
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
 * Returns the tool that is assumed to have recorded a file of this format, unless the file names another. The tool
 * determines checker defaults, such as a register's initial value.
 */
export function originOf(format: HistoryFormat): HistoryOrigin {
  return historyFormats.find(({ name }) => name === format)!.origin
}

/** Lists all history formats for error messages: `dure (Dure’s JSON Lines format, with a header), edn (…)`. */
export function listFormats(): string {
  return historyFormats.map(({ name, description }) => `${name} (${description})`).join(', ')
}
