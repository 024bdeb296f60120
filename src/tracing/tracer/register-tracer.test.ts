import { trace } from '@opentelemetry/api'
import { expect, test, vi } from 'vitest'
import { flushSpans } from '../flush-spans.ts'
import { registerTracer } from './register-tracer.ts'

const neverLate = { timer: () => ({ cancel() {} }) }

/**
 * Registers a tracer in a fake process with a virtual clock. While `isSilent` is set, each export request fails after
 * five seconds.
 */
function startProcess() {
  const process = { nowMs: 0, isSilent: true, bodies: [] as string[], tick: () => {} }
  const sender = registerTracer(
    {
      nowMs: () => process.nowMs,
      monotonicMs: () => process.nowMs,
      randomHex: (digits) => 'a'.repeat(digits),
      async post(body) {
        process.bodies.push(body)
        if (!process.isSilent) return 200
        process.nowMs += 5_000
        throw new Error('no answer in time')
      },
      warn: vi.fn(),
      repeat(callback) {
        process.tick = callback
        return () => {}
      },
    },
    'orders',
  )
  return { process, sender, tracer: trace.getTracer('app') }
}

test('all who wait for a silent collector give up with one request, and the spans count as lost', async () => {
  const { process, sender, tracer } = startProcess()
  const late = tracer.startSpan('late')
  tracer.startSpan('a').end()
  await Promise.all([flushSpans(neverLate), flushSpans(neverLate), sender[Symbol.asyncDispose]()])
  late.end()
  expect([process.nowMs, sender.droppedSpans]).toEqual([5_000, 2])
})

test('no request follows a failed one at once, so a process can end', async () => {
  const { process, sender, tracer } = startProcess()
  await using _sender = sender
  const tickAfter = async (ms: number) => {
    process.nowMs += ms
    process.tick()
    await new Promise(setImmediate)
    return process.bodies.length
  }
  tracer.startSpan('a').end()
  expect([await tickAfter(1_000), await tickAfter(5), await tickAfter(995)]).toEqual([1, 1, 2])
})

test('a span that has to wait behind many keeps its text and not the values of the program', async () => {
  const { process, sender, tracer } = startProcess()
  const list = ['as it ended']
  for (let i = 0; i < 1_024; i++) tracer.startSpan('a').end()
  tracer.startSpan('last', { attributes: { list } }).end()
  list[0] = 'changed'
  process.isSilent = false
  await sender[Symbol.asyncDispose]()
  expect(process.bodies.at(-1)).toContain('as it ended')
})
