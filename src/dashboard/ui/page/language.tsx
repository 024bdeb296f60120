import { computed, type ReadonlySignal, signal } from '@preact/signals'
import { age as ageIn } from '../view/age.ts'
import { forStore } from '../view/command-line.ts'
import { shellMessages } from '../view/messages/shell-messages.ts'
import { type Language, languageOf, translations } from '../view/messages/translations.ts'
import { storeNumber } from './stores/served-store.ts'

const KEY = 'dure-language'

export const language = signal<Language>(languageOf(remembered() ?? navigator.language))
export const messages = computed(() => translations[language.value])

/** The messages of a section in the current language. */
export const localized = <Texts,>(all: Readonly<Record<Language, Texts>>): ReadonlySignal<Texts> =>
  computed(() => all[language.value])
export const shellText = localized(shellMessages)

export function setLanguage(chosen: Language): void {
  language.value = chosen
  try {
    localStorage.setItem(KEY, chosen)
  } catch {
    // Ignore the error. Without `localStorage`, the chosen language lasts only until the page is reloaded.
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
  <>
    {of
      .split('`')
      .map((part, i) => (i % 2 === 0 ? part : <code key={part}>{forStore(part, storeNumber)}</code>))}
  </>
)
