import { expect, test } from 'vitest'
import { methods } from '../../examples/travel/comparison/agency.ts'
import { table, widthOf, wrap } from '../../examples/travel/terminal.ts'
import { explain, type Result, summaryTable } from '../../examples/travel/tour/comparison-lesson.ts'
import { parseOptions } from '../../examples/travel/tour/options.ts'
import { en } from '../../examples/travel/tour/text-en.ts'
import { ko } from '../../examples/travel/tour/text-ko.ts'

const blocked: Result = {
  items: { hotel: 'locked', airline: 'locked', bank: 'locked' },
  roomSeen: 'free',
  judyWaitedMs: 9_000,
  wasJudyAnsweredInOutage: false,
  hasJudyRoom: true,
  endedAfterMs: 9_100,
  soldToIvan: 0,
  roomOwner: 'judy',
}

function sentencesOf(text: unknown): string[] {
  if (typeof text === 'string') return [text]
  if (typeof text === 'function') return [text(2_000, 2_000)]
  return Object.values(text as object).flatMap(sentencesOf)
}

test('the language follows the locale, unless a flag sets it', () => {
  expect(parseOptions([], 'ko-KR').text).toBe(ko)
  expect(parseOptions([], 'kok-IN').text).toBe(en)
  expect(parseOptions(['--language', 'en'], 'ko-KR').text).toBe(en)
  expect(parseOptions(['--language', 'ko'], 'en-US').text).toBe(ko)
})

test.for(['--kafka', '--signal=SOON', '--language=fr'])('%s is refused', (flag) => {
  expect(() => parseOptions([flag], 'en-US')).toThrow(flag.split('=')[0])
})

test('every Korean text but the names is translated, and wraps at 100 columns without losing a word', () => {
  const sentences = sentencesOf(ko)
  expect(sentences.filter((each) => !/[가-힣]/.test(each))).toEqual(['2PC', 'TCC', 'Ivan', 'Judy'])
  for (const sentence of sentences) {
    const lines = wrap(sentence).split('\n')
    expect(Math.max(...lines.map(widthOf))).toBeLessThanOrEqual(100)
    expect(lines.map((line) => line.trim()).join(' ')).toBe(sentence)
  }
})

test('a table counts two columns for a Hangul syllable', () => {
  const rows = [
    ['고객', 'a'],
    ['Grace', 'b'],
  ]
  expect(table(rows).split('\n')).toEqual(['   고객    a', '   -----   -', '   Grace   b'])
  const summary = summaryTable(ko, () => blocked).split('\n')
  expect(Math.max(...summary.map(widthOf))).toBeLessThanOrEqual(100)
})

test('a method is explained only by a result that shows its lesson', () => {
  expect(methods.map((method) => explain(en, method, blocked))).toEqual([
    en.comparison.why['two-phase'],
    `TCC: ${en.unexpected}`,
    `Saga: ${en.unexpected}`,
  ])
  expect(explain(en, 'two-phase', { ...blocked, wasJudyAnsweredInOutage: true })).toContain(en.unexpected)
})
