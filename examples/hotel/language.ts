import { parseArgs } from 'node:util'
import { en, type Text } from './text-en.ts'
import { ko } from './text-ko.ts'

const USAGE_EXIT_CODE = 64

/** Returns the sentences for `--language`, or for the locale. Exits if the arguments are wrong. */
export function chooseText(args: string[]): Text {
  const isKorean = new Intl.Locale(Intl.DateTimeFormat().resolvedOptions().locale).language === 'ko'
  try {
    const { values } = parseArgs({ args, options: { language: { type: 'string' } } })
    const { language = isKorean ? 'ko' : 'en' } = values
    if (language === 'en') return en
    if (language === 'ko') return ko
    throw new Error(`Unknown language '${language}'`)
  } catch (error) {
    const [problem] = (error as Error).message.split(/\.\s/)
    console.error(`${problem}. Use --language en or --language ko.`)
    process.exit(USAGE_EXIT_CODE)
  }
}
