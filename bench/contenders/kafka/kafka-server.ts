import { existsSync, mkdirSync, writeFileSync } from 'node:fs'
import { connect } from 'node:net'
import { delimiter, join } from 'node:path'
import { freePorts } from '../../../src/proof/clusters/free-ports.ts'
import { WaitAborted, waitFor } from '../../../src/proof/clusters/wait-for.ts'
import { ServerProcess } from '../server-process.ts'

const START_TIMEOUT_MS = 60_000
const STOP_TIMEOUT_MS = 20_000
/** 16 bytes. A random id may begin with a dash, which Kafka takes for an option. */
const CLUSTER_ID = Buffer.from('dure-test-broker').toString('base64url')

interface Kafka {
  readonly java: string
  /** The jars in its `libs` directory. */
  readonly classPath: string
}

/** The Kafka that `KAFKA_HOME` names, and a Java to run it; undefined when one is missing. */
export function findKafka(home = process.env.KAFKA_HOME): Kafka | undefined {
  const libs = join(home ?? '', 'libs')
  const java = (process.env.PATH ?? '')
    .split(delimiter)
    .map((directory) => join(directory, 'java'))
    .find(existsSync)
  if (!home || !existsSync(libs) || java === undefined) return undefined
  return { java, classPath: join(libs, '*') }
}

/** One broker on this machine. Like Dure's nodes, it syncs each batch before acknowledging it. */
export class KafkaServer {
  readonly port: number
  readonly #process: ServerProcess

  private constructor(port: number, process: ServerProcess) {
    this.port = port
    this.#process = process
  }

  /** `at` is the port (by default, a free one). A reused directory keeps its events. */
  static async start({ java, classPath }: Kafka, directory: string, at?: number): Promise<KafkaServer> {
    mkdirSync(directory, { recursive: true })
    const [free, controllerPort] = (await freePorts(2)) as [number, number]
    const port = at ?? free
    const settings = join(directory, 'server.properties')
    writeFileSync(settings, settingsOf(directory, port, controllerPort))
    const run = (main: string, ...args: readonly string[]): ServerProcess =>
      new ServerProcess({
        program: java,
        args: ['-Xms256m', '-Xmx1g', '-XX:+UseSerialGC', '-cp', classPath, main, ...args],
        logPath: join(directory, 'kafka.log'),
      })
    await run('kafka.tools.StorageTool', 'format', '-t', CLUSTER_ID, '-c', settings, '--ignore-formatted')
      .exited
    const server = run('kafka.Kafka', settings)
    await waitFor('kafka', START_TIMEOUT_MS, async () => {
      if (!server.isRunning) throw new WaitAborted(`kafka ended: ${server.lastOutput}`)
      return accepts(port)
    })
    return new KafkaServer(port, server)
  }

  get pids(): readonly number[] {
    return [this.#process.pid]
  }

  stop(): Promise<void> {
    return this.#process.stop(STOP_TIMEOUT_MS)
  }
}

const settingsOf = (directory: string, port: number, controllerPort: number): string =>
  [
    'process.roles=broker,controller',
    'node.id=1',
    `controller.quorum.voters=1@127.0.0.1:${controllerPort}`,
    `listeners=PLAINTEXT://127.0.0.1:${port},CONTROLLER://127.0.0.1:${controllerPort}`,
    'controller.listener.names=CONTROLLER',
    `log.dirs=${join(directory, 'data')}`,
    'log.flush.interval.messages=1',
    'offsets.topic.replication.factor=1',
    'offsets.topic.num.partitions=1',
    'transaction.state.log.replication.factor=1',
    'transaction.state.log.min.isr=1',
    'share.coordinator.state.topic.replication.factor=1',
    'share.coordinator.state.topic.min.isr=1',
    'group.initial.rebalance.delay.ms=0',
    'log.cleaner.dedupe.buffer.size=8388608',
    '',
  ].join('\n')

const accepts = (port: number): Promise<true | undefined> =>
  new Promise((resolve) => {
    const socket = connect({ port, host: '127.0.0.1' })
    const end = (found: true | undefined) => () => {
      socket.destroy()
      resolve(found)
    }
    socket.once('connect', end(true)).once('error', end(undefined))
  })
