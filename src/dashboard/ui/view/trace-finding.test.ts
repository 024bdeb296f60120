import { expect, test } from 'vitest'
import { en } from './messages/en.ts'
import { ko } from './messages/ko.ts'
import { findingText } from './trace-finding.ts'

test.for([
  [{ call: 'stock', error: 'E42' }, 'stock failed: E42', 'stock 실패: E42'],
  [{ call: 'stock', self_ms: 25, total_ms: 55 }, 'stock: 25 of 55 ms', 'stock: 전체 55 ms 중 25 ms'],
  [
    { call: 'stock', self_ms: 25, total_ms: 55, usual_ms: 0 },
    'stock: 25 of 55 ms, usually 0',
    'stock: 전체 55 ms 중 25 ms, 평소 0 ms',
  ],
] as const)('the finding %j is shown in each language', ([finding_parts, english, korean]) => {
  const trace = { finding: '', finding_parts }
  expect([findingText(trace, en.traces), findingText(trace, ko.traces)]).toEqual([english, korean])
})

test('the finding of an older node is shown as it was sent', () => {
  expect(findingText({ finding: 'stock failed: E42' }, ko.traces)).toBe('stock failed: E42')
})
