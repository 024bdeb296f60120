import { PassThrough } from 'node:stream'
import { expect, test } from 'vitest'
import { displayWidth, printable, styleFor } from './style.ts'

test('each stream is colored only if it is a terminal with colors', () => {
  const styled = (terminal: object) => styleFor(Object.assign(new PassThrough(), terminal))('good', 'ok')
  expect(styled({ isTTY: true, getColorDepth: () => 4 })).toBe('\u001b[32mok\u001b[39m')
  expect(styled({ isTTY: true, getColorDepth: () => 1 })).toBe('ok')
  expect(styled({})).toBe('ok')
})

test('a stored value cannot steer the terminal', () => {
  expect(printable('a\u001b[2Jb\nc\u0007\u202ed')).toBe('a\\u001b[2Jb\\nc\\u0007\\u202ed')
  expect(printable('Sant Julià de Lòria 서울')).toBe('Sant Julià de Lòria 서울')
})

test('wide characters take two columns', () => {
  const texts = ['Seoul', '서울', '서울'.normalize('NFD'), 'e\u0301', '🇰🇷✅']
  expect(texts.map(displayWidth)).toEqual([5, 4, 4, 1, 4])
})
