import type { Words } from '../../../../../protocols/story/story.ts'

export const words = (en: string, ko: string): Words => ({ en, ko })

/** Formats a value for the narration, with its log slot if `place` is given. The empty value is a no-op. */
export function valueAt(value: string, place?: number): Words {
  const named = value === '' ? words('a no-op', '빈 엔트리') : words(`“${value}”`, `‘${value}’`)
  if (place === undefined) return named
  return words(`${named.en} for slot ${place + 1}`, `슬롯 ${place + 1}의 ${named.ko}`)
}

export const takeover: Words = words(
  'WHO leads now. An old leader may not know this yet, but it cannot commit without a quorum.',
  '이제 WHO가 리더입니다. 이전 리더는 아직 모를 수 있지만, 정족수 없이는 커밋하지 못합니다.',
)
