import { expect, test, vi } from 'vitest'
import { Connections } from './connections.ts'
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

test('a PLAIN password is not sent to a broker elsewhere that a seed on loopback names', async () => {
  const get = vi.fn()
  const driver = {
    ConnectionPool: class {
      get = get
    },
  } as never
  const sasl = { mechanism: 'PLAIN', username: 'app', password: 'secret' } as const
  const connections = new Connections(driver, { brokers: ['127.0.0.1:9092'], sasl }, 1_000, async () => {})
  await expect(connections.to({ host: 'fake', port: 9092 })).rejects.toThrow('in clear text')
  expect(get).not.toHaveBeenCalled()
})
