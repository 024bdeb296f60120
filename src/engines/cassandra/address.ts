import { readFileSync } from 'node:fs'
import { withoutCertificates } from '../../foundation/clear-text.ts'
import { DureError } from '../../foundation/errors.ts'
import { described } from '../../foundation/text/described.ts'
import { redactArgument } from '../../foundation/text/redact.ts'
import { refuseArgument } from '../../ports/key-value/limits.ts'
import type { CassandraOptions } from './options.ts'

/** Credentials come from the environment, because other users can see a command line. */
const [USERNAME, PASSWORD] = ['DURE_CASSANDRA_USERNAME', 'DURE_CASSANDRA_PASSWORD']
const ADDRESS = /^cassandra:\/\/([^/?]+)(?:\/([^?]*))?(?:\?(.*))?$/

const asText = (text: string): string => text
/** Other text is passed on as it is, so that the check of the options names it. */
const asCount = (text: string): number | string => (/^\d+$/.test(text) ? Number(text) : text)

function asBoolean(text: string, name: string): boolean {
  if (text === 'true' || text === 'false') return text === 'true'
  return refuseArgument(`${name} is ${described(text)}`, 'use true or false')
}

function asFile(path: string, name: string): Buffer {
  try {
    return readFileSync(path)
  } catch (cause) {
    throw new DureError(
      'invalid',
      `the file that ${name} names cannot be read: ${(cause as Error).message}`,
      { cause },
    )
  }
}

const parameters = new Map<string, (text: string, name: string) => unknown>([
  ['dataCenter', asText],
  ['copies', asCount],
  ['buckets', asCount],
  ['partitionAt', asText],
  ['write', asCount],
  ['read', asCount],
  ['localQuorum', asBoolean],
  ['tls', asBoolean],
  ['ca', asFile],
  ['cert', asFile],
  ['key', asFile],
  ['servername', asText],
])

/** Converts the command line's `cassandra://host:port,…/keyspace?option=value&…` to the options of the engine. */
export function parseCassandraAddress(address: string, env: NodeJS.ProcessEnv): CassandraOptions {
  if (/@|password=/i.test(address))
    refuseArgument('the address of Cassandra contains credentials', `set ${USERNAME} and ${PASSWORD} instead`)
  const [, hosts, keyspace, query] = ADDRESS.exec(address) ?? []
  if (hosts === undefined) {
    refuseArgument(
      `${described(redactArgument(address))} is not an address of Cassandra`,
      'write it like cassandra://127.0.0.1:9042/dure?copies=1',
    )
  }
  const given = [...new URLSearchParams(query)].map(([name, text]) => {
    const parse =
      parameters.get(name) ??
      refuseArgument(
        `the address of Cassandra has the parameter ${described(name)}`,
        `use only ${[...parameters.keys()].join(', ')}`,
      )
    return [name, parse(text, name)]
  })
  const { tls, ca, cert, key, servername, ...options } = Object.fromEntries(given)
  const secured = Object.entries({ ca, cert, key, servername }).filter(([, value]) => value !== undefined)
  if (tls === false && secured.length > 0)
    refuseArgument(`the address of Cassandra has both tls=false and ${secured[0]![0]}`, 'omit one of them')
  return {
    ...options,
    endpoints: hosts.split(','),
    ...(keyspace && { keyspace }),
    tls: tls || secured.length > 0 ? Object.fromEntries(secured) : (tls ?? withoutCertificates(env)),
    ...loginOf(env),
  }
}

function loginOf(env: NodeJS.ProcessEnv): Pick<CassandraOptions, 'username' | 'password'> {
  const { [USERNAME]: username, [PASSWORD]: password } = env
  if (username !== undefined && password !== undefined) return { username, password }
  if (username === undefined && password === undefined) return {}
  const [given, missing] = username === undefined ? [PASSWORD, USERNAME] : [USERNAME, PASSWORD]
  return refuseArgument(`${given} is set and ${missing} is not`, 'Cassandra needs both, or neither')
}
