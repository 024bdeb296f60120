import { execFile, spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, mkdirSync, openSync, writeFileSync } from 'node:fs'
import { type AddressInfo, connect, createServer } from 'node:net'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { promisify } from 'node:util'

const CLUSTER_ID = Buffer.from('dure-shop-broker').toString('base64url')

/** Starts one broker of the Kafka in `KAFKA_HOME`. A directory that was used before keeps its events. */
export async function startKafka(
  directory: string,
  wantedPort?: number,
): Promise<AsyncDisposable & { readonly address: string }> {
  const home = process.env.KAFKA_HOME
  if (!home || !existsSync(join(home, 'libs'))) {
    throw new Error(
      'Kafka was not found. Unpack a release from https://kafka.apache.org/downloads, set KAFKA_HOME to its directory and put java in the PATH, or give the address of a running broker: `--kafka 127.0.0.1:9092`',
    )
  }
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
  while (!(await accepts(port))) {
    if ((broker.exitCode ?? broker.signalCode) !== null)
      throw new Error(`Kafka did not start: see ${logPath}`)
    await sleep(200)
  }
  return {
    address: `127.0.0.1:${port}`,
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

function accepts(port: number): Promise<boolean> {
  const socket = connect(port, '127.0.0.1')
  return new Promise<boolean>((resolve) => {
    socket.once('connect', () => resolve(true)).once('error', () => resolve(false))
  }).finally(() => socket.destroy())
}
