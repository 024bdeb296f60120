import { expect, test } from 'vitest'
import { AnomalyList } from './anomaly-list.ts'

function told(...names: readonly string[]): string {
  const anomalies = new AnomalyList([...new Set(names)], {})
  for (const name of names) anomalies.add(name, () => ({ explanation: '', events: [] }))
  return String(anomalies)
}

test('anomalies are counted in words, also where the noun is not the last one', () => {
  expect(told('lost-element')).toBe('1 lost element')
  expect(told('lost-element', 'lost-element', 'duplicate-id')).toBe('2 lost elements and 1 duplicate id')
  expect(told('stale-token-accepted')).toBe('1 stale token accepted')
  expect(told('stale-token-accepted', 'stale-token-accepted', 'token-not-growing', 'token-not-growing')).toBe(
    '2 stale tokens accepted and 2 tokens not increasing',
  )
  expect(told('read-out-of-bounds', 'read-out-of-bounds')).toBe('2 reads out of bounds')
})

test('anomaliesMax limits the explanations of each kind, and not their count', () => {
  const anomalies = new AnomalyList(['lost-element', 'duplicate-id'], { anomaliesMax: 1 })
  for (const name of ['lost-element', 'lost-element', 'duplicate-id'] as const)
    anomalies.add(name, () => ({ explanation: '', events: [] }))
  expect(anomalies.told().map(({ name }) => name)).toEqual(['lost-element', 'duplicate-id'])
  expect(anomalies.counts).toEqual({ 'lost-element': 2, 'duplicate-id': 1 })
})
