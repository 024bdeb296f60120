import { en, type Messages } from './en.ts'
import { ko } from './ko.ts'

export type Language = 'en' | 'ko'

export const translations: Readonly<Record<Language, Messages>> = { en, ko }

/** Chooses the language from a browser preference such as `ko-KR,ko;q=0.9,en;q=0.8`. */
export const languageOf = (preferred: string): Language => (/^ko\b/i.test(preferred.trim()) ? 'ko' : 'en')
