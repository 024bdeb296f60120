import { execFile } from 'node:child_process'
import { existsSync } from 'node:fs'
import { connect } from 'node:net'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { promisify } from 'node:util'

const CONNECT_MS = 2_000
/** The user may have started the broker just before the shop. */
const BROKER_START_MS = 20_000

const ADVICE = `Do one of these:
  - Install Java 17 or later, unpack a release from https://kafka.apache.org/downloads, and set
    KAFKA_HOME to its directory. With --kafka, the shop then starts a broker.
  - Give the address of a running broker: --kafka 127.0.0.1:9092
  - Omit --kafka. The shop then keeps its events in its own store.`

const notFound = (reason: string, options?: ErrorOptions): Error =>
  new Error(`Kafka was not found, so the shop does not start: ${reason}.\n${ADVICE}`, options)

/** Throws unless one of `brokers` is running or, if there are none, a broker can be started from `KAFKA_HOME`. */
export function requireKafka(brokers: readonly string[]): Promise<void> {
  return brokers.length > 0 ? requireBroker(brokers) : requireInstallation()
}

async function requireInstallation(): Promise<void> {
  const home = process.env.KAFKA_HOME
  if (!home) throw notFound('KAFKA_HOME is not set')
  if (!existsSync(join(home, 'libs'))) throw notFound(`KAFKA_HOME is ${home}, which has no folder libs`)
  await promisify(execFile)('java', ['-version']).catch((cause: NodeJS.ErrnoException) => {
    throw notFound(`it needs Java, but java -version failed with ${cause.code}`, { cause })
  })
}

async function requireBroker(brokers: readonly string[]): Promise<void> {
  const isRunning = async (): Promise<boolean> => (await Promise.all(brokers.map(accepts))).includes(true)
  if (await isRunning()) return
  console.error(
    `Kafka is not running at ${brokers}. Waiting up to ${BROKER_START_MS / 1_000} seconds for it …`,
  )
  for (const deadlineMs = Date.now() + BROKER_START_MS; !(await isRunning()); await sleep(200)) {
    if (Date.now() > deadlineMs) throw notFound(`no broker accepts connections at ${brokers}`)
  }
}

/** Whether a server accepts connections at `host:port`. */
export function accepts(address: string): Promise<boolean> {
  const url = URL.parse(`kafka://${address}`)
  if (url === null) throw notFound(`${address} is not an address of the form HOST:PORT`)
  const host = url.hostname.replace(/^\[|\]$/g, '')
  const socket = connect({ host, port: Number(url.port || 9092), timeout: CONNECT_MS })
  return new Promise<boolean>((resolve) => {
    socket.once('connect', () => resolve(true))
    socket.once('error', () => resolve(false)).once('timeout', () => resolve(false))
  }).finally(() => socket.destroy())
}
