import { expect, test } from 'vitest'
import { checkKafkaOptions, type KafkaOptions } from './options.ts'

const check = (options: object) => () =>
  checkKafkaOptions({ brokers: ['fake:1'], ...options } as KafkaOptions)

test.for([
  [
    { ssl: true },
    'unknown property "ssl" in the options of kafka: to encrypt the connections, use "tls": {}',
  ],
  [{ ssl: true, tls: {} }, 'unknown property "ssl"'],
  [{ replicsa: 3 }, 'did you mean "replicas"?'],
  [
    { clientId: 'shop' },
    '"clientId" in the options of kafka: remove it; the accepted properties are brokers',
  ],
] as const)('%j is refused', ([options, message]) => {
  expect(check(options)).toThrow(
    expect.objectContaining({ code: 'invalid', message: expect.stringContaining(message) }),
  )
})

test('an unknown option that is undefined counts as omitted', () => {
  expect(check({ ssl: undefined, clientId: undefined })).not.toThrow()
})
