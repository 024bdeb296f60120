import { expect, test } from 'vitest'
import { en } from './messages/en.ts'
import { ko } from './messages/ko.ts'
import { findingText } from './trace-finding.ts'

const lock = { call: 'stock, lock', subject: { service: 'stock', name: 'lock' } }
const get = { call: 'orders → stock, GET /', subject: { caller: 'orders', service: 'stock', name: 'GET /' } }

test.for([
  [
    { ...get, error: 'E42' },
    'The call "GET /" from orders to stock failed: E42',
    'orders에서 stock에 보낸 "GET /" 호출이 실패했습니다: E42',
  ],
  [
    { ...lock, self_ms: 25, total_ms: 55, usual_ms: 0 },
    'The span "lock" in stock took 25 ms of the total 55 ms. It usually takes 0 ms.',
    'stock의 "lock" 스팬이 전체 55 ms 중 25 ms를 차지했습니다. 평소에는 0 ms가 걸립니다.',
  ],
  [
    { call: 'stock, lock', self_ms: 25, total_ms: 55 },
    'The span "stock, lock" took 25 ms of the total 55 ms.',
    '"stock, lock" 스팬이 전체 55 ms 중 25 ms를 차지했습니다.',
  ],
] as const)('the finding %j is a sentence in each language', ([finding_parts, english, korean]) => {
  const trace = { finding: '', finding_parts }
  expect([findingText(trace, en.traces), findingText(trace, ko.traces)]).toEqual([english, korean])
})
