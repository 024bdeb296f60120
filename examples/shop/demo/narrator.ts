import { en, type Text } from './text-en.ts'
import { ko } from './text-ko.ts'

const texts = { en, ko }
export type Language = keyof typeof texts

export const isLanguage = (name: string): name is Language => Object.hasOwn(texts, name)

export const localLanguage = (): Language =>
  Intl.DateTimeFormat().resolvedOptions().locale.startsWith('ko') ? 'ko' : 'en'

/** The labels of both languages are five columns wide. */
const UNDER_LABEL = ' '.repeat(9)

/** Prints the numbered steps of the tour. */
export class Narrator {
  readonly text: Text
  #steps = 0

  constructor(language: Language) {
    this.text = texts[language]
  }

  step(title: string): void {
    console.log(`\n${++this.#steps}. ${title}`)
  }

  result(seen: string | readonly string[], why: readonly string[]): void {
    const { labels } = this.text
    console.log(`   ${labels.seen} ${[seen].flat().join(`\n${UNDER_LABEL}`)}`)
    console.log(`   ${labels.why} ${why.join(`\n${UNDER_LABEL}`)}`)
  }
}
