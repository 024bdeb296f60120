import type { Words } from '../../../../../protocols/story/story.ts'

export const words = (en: string, ko: string): Words => ({ en, ko })

/** Formats a value for the narration, with its log slot if `place` is given. */
export function valueAt(value: string, place?: number): Words {
  if (place === undefined) return words(`“${value}”`, `‘${value}’`)
  return words(`“${value}” for slot ${place + 1}`, `${place + 1}번 자리의 ‘${value}’`)
}
