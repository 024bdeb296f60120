import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { temporaryDirectory } from '../../test/support/temporary-directory.ts'
import { kafkaOptions } from './kafka-options.ts'

const brokers = ['kafka:9093']
const optionsOf = (variables: Record<string, string>) =>
  kafkaOptions(
    brokers,
    Object.fromEntries(Object.entries(variables).map(([name, value]) => [`DURE_KAFKA_${name}`, value])),
  )

test('credentials come from variables and files', () => {
  const directory = temporaryDirectory('kafka')
  const file = (name: string): string => {
    writeFileSync(join(directory, name), `${name}\n`)
    return join(directory, name)
  }
  expect(optionsOf({ PASSWORD: '' })).toEqual({ brokers })
  expect(optionsOf({ TLS: '1', USERNAME: 'app', PASSWORD: 'secret', MECHANISM: 'plain' })).toEqual({
    brokers,
    tls: {},
    sasl: { mechanism: 'PLAIN', username: 'app', password: 'secret' },
  })
  const files = { CA_FILE: file('ca'), CERT_FILE: file('cert'), KEY_FILE: file('key') }
  expect(optionsOf({ ...files, USERNAME: 'app', PASSWORD_FILE: file('secret') })).toEqual({
    brokers,
    tls: { ca: 'ca\n', cert: 'cert\n', key: 'key\n' },
    sasl: { mechanism: 'SCRAM-SHA-512', username: 'app', password: 'secret' },
  })
})

test.each([
  [{ PASSWORD: 'secret' }, 'USERNAME'],
  [{ USERNAME: 'secret' }, 'PASSWORD'],
  [{ USERNAME: 'app', PASSWORD_FILE: 'secret' }, 'PASSWORD_FILE'],
  [{ USERNAME: 'app', PASSWORD: 'secret', PASSWORD_FILE: 'secret' }, 'PASSWORD'],
  [{ USERNAME: 'app', PASSWORD: 'secret', MECHANISM: 'secret' }, 'MECHANISM'],
  [{ TLS: 'secret' }, 'TLS'],
  [{ KEY_FILE: import.meta.filename }, 'CERT_FILE'],
])('%j is refused by the name of a variable, without its value', (variables, name) => {
  expect(() => optionsOf(variables)).toThrow(new RegExp(`^DURE_KAFKA_${name} (?!.*secret)`))
})
