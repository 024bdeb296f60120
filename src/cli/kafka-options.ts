import { readFileSync } from 'node:fs'
import type { KafkaOptions } from '../engines/kafka/options.ts'
import { withoutCertificates } from '../foundation/clear-text.ts'
import { DureError } from '../foundation/errors.ts'

const MECHANISMS = ['SCRAM-SHA-512', 'SCRAM-SHA-256', 'PLAIN'] as const

/**
 * Adds the credentials in `DURE_KAFKA_*` to the brokers of `--kafka`. They are not flags, because other users of a
 * machine can see a command line. No error shows a variable's value, which may be a misplaced secret.
 */
export function kafkaOptions(brokers: readonly string[], env: NodeJS.ProcessEnv): KafkaOptions {
  const variable = (name: string): string | undefined => env[`DURE_KAFKA_${name}`] || undefined
  const refuse = (name: string, problem: string): never => {
    throw new DureError('invalid', `DURE_KAFKA_${name} ${problem}`)
  }
  const file = (name: string): string | undefined => {
    const path = variable(name)
    try {
      return path && readFileSync(path, 'utf8')
    } catch (error) {
      return refuse(name, `does not name a readable file (${(error as NodeJS.ErrnoException).code})`)
    }
  }

  const tls = (): KafkaOptions['tls'] => {
    const [ca, cert, key] = [file('CA_FILE'), file('CERT_FILE'), file('KEY_FILE')]
    const flag = variable('TLS')
    if (flag !== undefined && !['1', 'true'].includes(flag)) refuse('TLS', 'must be 1, or unset')
    if ((cert === undefined) !== (key === undefined))
      refuse('CERT_FILE', 'and DURE_KAFKA_KEY_FILE must be set together')
    return (flag ?? ca ?? cert) === undefined ? withoutCertificates(env) : { ca, cert, key }
  }

  const sasl = (): KafkaOptions['sasl'] => {
    if (variable('PASSWORD') && variable('PASSWORD_FILE'))
      refuse('PASSWORD', 'and DURE_KAFKA_PASSWORD_FILE are both set: use one')
    const username = variable('USERNAME')
    const password = variable('PASSWORD') ?? file('PASSWORD_FILE')?.replace(/\r?\n$/, '')
    const name = variable('MECHANISM')?.toUpperCase()
    if ((username ?? password ?? name) === undefined) return undefined
    return {
      mechanism:
        MECHANISMS.find((each) => each === (name ?? MECHANISMS[0])) ??
        refuse('MECHANISM', `must be one of ${MECHANISMS.join(', ')}`),
      username: username ?? refuse('USERNAME', 'is not set, but SASL needs it'),
      password: password ?? refuse('PASSWORD', 'is not set: set it, or DURE_KAFKA_PASSWORD_FILE'),
    }
  }

  const [secure, login] = [tls(), sasl()]
  return { brokers, ...(secure !== undefined && { tls: secure }), ...(login && { sasl: login }) }
}
