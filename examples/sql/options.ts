import { parseArgs } from 'node:util'
import { defaultLanguage, type Language } from './narrator.ts'

const USAGE = 'Options: [--language en|ko] [--mariadb | mysql://PRIMARY [mysql://REPLICA ...]]'

export interface Options {
  readonly language: Language
  readonly mariadb: boolean
  /** A running MySQL primary, followed by its replicas. */
  readonly urls: readonly string[]
}

/** Reads the command line. If it is wrong, this prints one line and ends the process. */
export function readOptions(): Options {
  const { values, positionals: urls } = parse()
  const { language = defaultLanguage(), mariadb = false } = values
  if (language !== 'en' && language !== 'ko') refuse(`Unknown language ${JSON.stringify(language)}.`, 64)
  if (mariadb && urls.length > 0) refuse('--mariadb takes no URLs.', 2)
  // The argument is not repeated, because it may contain a password.
  if (urls.some((url) => !url.startsWith('mysql://'))) refuse('An argument is not a MySQL URL.', 2)
  return { language, mariadb, urls }
}

function parse(): { values: { language?: string; mariadb?: boolean }; positionals: string[] } {
  try {
    return parseArgs({
      options: { language: { type: 'string' }, mariadb: { type: 'boolean' } },
      allowPositionals: true,
    })
  } catch (error) {
    const [firstSentence] = (error as Error).message.split(/\.\s/)
    refuse(`${firstSentence}.`, 64)
  }
}

function refuse(reason: string, exitCode: number): never {
  console.error(`${reason} ${USAGE}`)
  process.exit(exitCode)
}
