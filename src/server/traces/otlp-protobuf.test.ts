import { expect, test } from 'vitest'
import { exportedTraces, readSpans } from './otlp.ts'
import { encodeResponse, readProtobuf } from './otlp-protobuf.ts'

/** A request as OpenTelemetry's own JavaScript exporter (0.302) encodes it. */
const sent = Buffer.from(
  'CvQBChgKFgoMc2VydmljZS5uYW1lEgYKBHNob3AS1wEKCgoDYXBwEgMxLjISyAEKEKE5IwG/s6MHkiqfGTTWujISCLyfkvKdA3DyKgVHRVQgLzACOQAAtJN24voYQQA4ULB24voYSg4KBmR1cmUuYRIECgLDpEoVCgZkdXJlLm4SCxj7//////////8BShMKBmR1cmUuZBIJIQAAAAAAAPg/SgwKBmR1cmUuYhICEAFKFgoGZHVyZS5sEgwqCgoDCgF4CgMKAXlaGQkAALSTduL6GBIFaGVsbG8aBwoBYRICGAF6DBIIbm8gbW9uZXkYAoUBAQEAAA==',
  'base64',
)

test('what an exporter writes is read as if it were JSON', () => {
  const request = exportedTraces.parse(readProtobuf(sent))
  expect(readSpans(request).spans.map(({ span }) => span)).toEqual([
    {
      traceId: 'a1392301bfb3a307922a9f1934d6ba32',
      spanId: 'bc9f92f29d0370f2',
      parentId: undefined,
      service: 'shop',
      name: 'GET /',
      startMs: 1.8e12,
      tookMs: 480,
      error: 'no money',
      isEntry: true,
      details: { 'dure.a': 'ä', 'dure.n': '-5', 'dure.d': '1.5', 'dure.b': 'true', 'dure.l': 'x, y' },
    },
  ])
  expect(request.resourceSpans![0]!.scopeSpans![0]!.spans![0]).toMatchObject({
    events: [
      {
        timeUnixNano: '1800000000000000000',
        name: 'hello',
        attributes: [{ key: 'a', value: { intValue: '1' } }],
      },
    ],
  })
})

test('bytes that are cut off, and values that are nested without end, are refused', () => {
  expect(() => readProtobuf(sent.subarray(0, 100))).toThrow('extends beyond the end of its message')
  const inside = (tag: number, inner: readonly number[]): readonly number[] => [tag, inner.length, ...inner]
  let value: readonly number[] = []
  for (let i = 0; i < 12; i++) value = inside(0x2a, inside(0x0a, value))
  const request = inside(0x0a, inside(0x12, inside(0x12, inside(0x4a, inside(0x12, value)))))
  expect(() => readProtobuf(Uint8Array.from(request))).toThrow('nested deeper')
})

test('an answer says how many spans were not taken', () => {
  expect(encodeResponse(0, '')).toHaveLength(0)
  expect(Buffer.from(encodeResponse(300, 'no')).toString('hex')).toBe(`0a07${'08ac02'}${'12026e6f'}`)
})
