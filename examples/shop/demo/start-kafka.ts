import { execFile, spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdirSync, openSync, writeFileSync } from 'node:fs'
import { type AddressInfo, createServer } from 'node:net'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { promisify } from 'node:util'
import { accepts } from './require-kafka.ts'

const CLUSTER_ID = Buffer.from('dure-shop-broker').toString('base64url')

/** Starts one broker of the Kafka that `requireKafka` has found. A directory that was used before keeps its events. */
export async function startKafka(
  directory: string,
  wantedPort?: number,
): Promise<AsyncDisposable & { readonly address: string }> {
  const home = process.env.KAFKA_HOME!
  const [port, controllerPort] = await Promise.all([wantedPort ?? freePort(), freePort()])
  const settingsPath = join(directory, 'server.properties')
  const logPath = join(directory, 'kafka.log')
  const settings = [
    'process.roles=broker,controller',
    'node.id=1',
    `controller.quorum.voters=1@127.0.0.1:${controllerPort}`,
    'controller.listener.names=CONTROLLER',
    `listeners=PLAINTEXT://127.0.0.1:${port},CONTROLLER://127.0.0.1:${controllerPort}`,
    `log.dirs=${join(directory, 'data').replaceAll('\\', '/')}`,
    'offsets.topic.replication.factor=1',
  ]
  mkdirSync(directory, { recursive: true })
  writeFileSync(settingsPath, settings.join('\n'))

  // The simplest compiler and garbage collector start the broker with less processor time.
  const java = ['-Xmx512m', '-XX:TieredStopAtLevel=1', '-XX:+UseSerialGC', '-cp', join(home, 'libs', '*')]
  const format = [
    'kafka.tools.StorageTool',
    'format',
    '-t',
    CLUSTER_ID,
    '-c',
    settingsPath,
    '--ignore-formatted',
  ]
  await promisify(execFile)('java', [...java, ...format])
  const log = openSync(logPath, 'w')
  const broker = spawn('java', [...java, 'kafka.Kafka', settingsPath], { stdio: ['ignore', log, log] })
  process.on('exit', () => broker.kill('SIGKILL'))
  const exited = once(broker, 'exit')
  const address = `127.0.0.1:${port}`
  while (!(await accepts(address))) {
    if ((broker.exitCode ?? broker.signalCode) !== null)
      throw new Error(`Kafka did not start: see ${logPath}`)
    await sleep(200)
  }
  return {
    address,
    async [Symbol.asyncDispose]() {
      broker.kill()
      await exited
    },
  }
}

async function freePort(): Promise<number> {
  await using server = createServer().listen(0, '127.0.0.1')
  await once(server, 'listening')
  return (server.address() as AddressInfo).port
}
