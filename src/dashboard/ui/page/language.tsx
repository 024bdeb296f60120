import { computed, signal } from '@preact/signals'
import { age as ageIn } from '../view/age.ts'
import { type Language, languageOf, translations } from '../view/messages/translations.ts'

const KEY = 'dure-language'

export const language = signal<Language>(languageOf(remembered() ?? navigator.language))
export const messages = computed(() => translations[language.value])

export function setLanguage(chosen: Language): void {
  language.value = chosen
  try {
    localStorage.setItem(KEY, chosen)
  } catch {
    // Without storage, the choice lasts only for this page.
  }
}

function remembered(): string | null {
  try {
    return localStorage.getItem(KEY)
  } catch {
    return null
  }
}

export const age = (ms: number): string => ageIn(ms, messages.value.units)

/** Renders a string, with the parts between backquotes as code. */
export const Text = ({ of }: { readonly of: string }) => (
  <>{of.split('`').map((part, i) => (i % 2 === 0 ? part : <code key={part}>{part}</code>))}</>
)
