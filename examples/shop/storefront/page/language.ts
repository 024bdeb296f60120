import { computed, effect, signal } from '@preact/signals'
import { en } from './text-en.ts'
import { ko } from './text-ko.ts'

const preferred: string = localStorage.language ?? navigator.language

export const language = signal<'en' | 'ko'>(preferred.startsWith('ko') ? 'ko' : 'en')
export const text = computed(() => ({ en, ko })[language.value])

export function switchLanguage(): void {
  language.value = language.value === 'en' ? 'ko' : 'en'
  localStorage.language = language.value
}

effect(() => {
  document.documentElement.lang = language.value
  document.title = text.value.title
})
