import { constants } from 'node:os'
import { parseArgs } from 'node:util'
import { en, type Text } from './text-en.ts'
import { ko } from './text-ko.ts'

export interface Options {
  readonly text: Text
  /** Stores everything in a temporary PostgreSQL server instead of a cluster. */
  readonly postgres: boolean
  /** Stops the agency in part 4 and the bank in part 5. After SIGTERM they hand over their work at once. */
  readonly signal: NodeJS.Signals
}

/** Throws an error of one line if a flag or its value is unknown. */
export function parseOptions(args: string[], locale: string): Options {
  const { language, postgres, signal } = parseArgs({
    args,
    options: {
      language: { type: 'string', default: new Intl.Locale(locale).language === 'ko' ? 'ko' : 'en' },
      postgres: { type: 'boolean', default: false },
      signal: { type: 'string', default: 'SIGKILL' },
    },
  }).values
  if (language !== 'en' && language !== 'ko')
    throw new Error(`--language must be en or ko; got "${language}"`)
  if (!Object.hasOwn(constants.signals, signal))
    throw new Error(`--signal must be a signal, such as SIGKILL or SIGTERM; got "${signal}"`)
  return { text: language === 'ko' ? ko : en, postgres, signal: signal as NodeJS.Signals }
}
