import { parseArgs } from 'node:util'
import { en, type Text } from './text-en.ts'
import { ko } from './text-ko.ts'

/** Returns the texts that `--language` or the locale selects. Throws if the arguments are not valid. */
export function chooseText(args: string[], locale: string): Text {
  const { values } = parseArgs({ args, options: { language: { type: 'string' } } })
  const language = values.language ?? (new Intl.Locale(locale).language === 'ko' ? 'ko' : 'en')
  if (language === 'en') return en
  if (language === 'ko') return ko
  throw new Error(`Unknown language '${language}'`)
}
