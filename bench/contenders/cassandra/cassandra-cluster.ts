import { execFile } from 'node:child_process'
import { existsSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { promisify } from 'node:util'
import { freePorts } from '../../../src/proof/clusters/free-ports.ts'
import { pause, WaitAborted, waitFor } from '../../../src/proof/clusters/wait-for.ts'
import { ServerProcess } from '../server-process.ts'

const START_TIMEOUT_MS = 400_000
/** Cassandra 5.0 needs Java 17, which may not be the system's default. */
const JAVA = process.env.CASSANDRA_JAVA ?? 'java'
/** The Java 17 packages that Cassandra needs reflective access to. */
const OPENED = [
  ...'java.io java.lang java.lang.reflect java.nio java.util java.util.concurrent java.util.concurrent.atomic jdk.internal.misc jdk.internal.ref sun.nio.ch'
    .split(' ')
    .map((name) => `java.base/${name}`),
  'jdk.management/com.sun.management.internal',
  'java.rmi/sun.rmi.registry',
  'java.rmi/sun.rmi.server',
  'java.management.rmi/com.sun.jmx.remote.internal.rmi',
]
const OPENS = OPENED.map((name) => `--add-opens=${name}=ALL-UNNAMED`)
const LOGGING = `<configuration>
  <appender name="out" class="ch.qos.logback.core.ConsoleAppender"><encoder><pattern>%level %msg%n</pattern></encoder></appender>
  <root level="INFO"><appender-ref ref="out"/></root>
</configuration>`

interface ClusterOptions {
  /** The result of `findCassandra`. */
  readonly jars: string
  readonly directory: string
  /** Disables the JVM's optimizing compiler, which costs a short test more than it saves. */
  readonly isShortLived?: boolean
  /** The number of nodes (default 3). */
  readonly nodes?: number
  /** Opens a JMX port on the loopback address of the first node, for `nodetool`. */
  readonly hasNodetool?: boolean
  /** Further entries of cassandra.yaml. */
  readonly settings?: object
}

/** The directory with the jars of the Cassandra that `CASSANDRA_HOME` names. */
export function findCassandra(): string | undefined {
  const home = process.env.CASSANDRA_HOME
  return home && existsSync(join(home, 'lib')) ? join(home, 'lib') : undefined
}

/** Nodes on 127.0.0.1, 127.0.0.2 and so on. Like Dure's nodes, they sync a write before acknowledging it. */
export class CassandraCluster implements AsyncDisposable {
  readonly #options: ClusterOptions
  readonly #nodes: readonly number[]
  readonly #clientPort: number
  readonly #peerPort: number
  readonly #jmxPort: number
  readonly #processes = new Map<number, ServerProcess>()

  private constructor(options: ClusterOptions, [clientPort, peerPort, jmxPort]: readonly number[]) {
    this.#options = options
    this.#nodes = Array.from({ length: options.nodes ?? 3 }, (_, i) => i + 1)
    this.#clientPort = clientPort!
    this.#peerPort = peerPort!
    this.#jmxPort = jmxPort!
  }

  static async start(options: ClusterOptions): Promise<CassandraCluster> {
    await using onFailure = new AsyncDisposableStack()
    const cluster = onFailure.use(new CassandraCluster(options, await freePorts(3)))
    await Promise.all(cluster.#nodes.map((node) => cluster.#start(node)))
    onFailure.move()
    return cluster
  }

  get endpoints(): readonly string[] {
    return this.#nodes.map((node) => `127.0.0.${node}:${this.#clientPort}`)
  }

  get pids(): readonly number[] {
    return [...this.#processes.values()].map(({ pid }) => pid)
  }

  /** Runs `nodetool` on the first node, and returns its output. */
  async nodetool(...words: string[]): Promise<string> {
    const logging = `-Dlogback.configurationFile=${join(this.#options.directory, '1', 'logback.xml')}`
    const java = ['-XX:TieredStopAtLevel=1', ...OPENS, logging, '-cp', join(this.#options.jars, '*')]
    const tool = ['org.apache.cassandra.tools.NodeTool', '--port', `${this.#jmxPort}`, ...words]
    return (await promisify(execFile)(JAVA, [...java, ...tool])).stdout
  }

  async kill(node: number): Promise<void> {
    const server = this.#processes.get(node)
    server?.kill()
    await server?.exited
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all(this.#nodes.map((node) => this.kill(node)))
    rmSync(this.#options.directory, { recursive: true, force: true })
  }

  async #start(node: number): Promise<void> {
    const { jars, isShortLived, hasNodetool } = this.#options
    const directory = join(this.#options.directory, `${node}`)
    mkdirSync(directory, { recursive: true })
    writeFileSync(join(directory, 'cassandra.yaml'), JSON.stringify(this.#settingsOf(node)))
    writeFileSync(join(directory, 'logback.xml'), LOGGING)
    const args = [
      '-Xms1g',
      '-Xmx1g',
      '-XX:+UseParallelGC',
      ...(isShortLived ? ['-XX:TieredStopAtLevel=1'] : []),
      ...OPENS,
      ...(hasNodetool && node === 1 ? [`-Dcassandra.jmx.local.port=${this.#jmxPort}`] : []),
      `-javaagent:${join(jars, readdirSync(jars).find((name) => name.startsWith('jamm-')) ?? 'jamm.jar')}`,
      `-Dcassandra.config=${pathToFileURL(join(directory, 'cassandra.yaml'))}`,
      `-Dcassandra.storagedir=${directory}`,
      `-Dlogback.configurationFile=${join(directory, 'logback.xml')}`,
      '-Dcassandra-foreground=yes',
      '-Dcassandra.skip_wait_for_gossip_to_settle=0',
      '-Dcassandra.ring_delay_ms=1000',
      '-Dchronicle.analytics.disable=true',
      '-cp',
      join(jars, '*'),
      'org.apache.cassandra.service.CassandraDaemon',
    ]
    const logPath = join(directory, 'cassandra.log')
    const server = new ServerProcess({ program: JAVA, args, logPath })
    this.#processes.set(node, server)
    const others = this.#nodes
      .filter((other) => other !== node)
      .map((other) => `127.0.0.${other}:${this.#peerPort}`)
    const signs = ['Startup complete', ...others.map((other) => `${other} is now UP`)]
    await waitFor(`node ${node} of Cassandra`, START_TIMEOUT_MS, async () => {
      await pause(500)
      if (!server.isRunning)
        throw new WaitAborted(`Cassandra exited; does CASSANDRA_JAVA name a Java 17? ${server.lastOutput}`)
      const log = readFileSync(logPath, 'utf8')
      return signs.every((sign) => log.includes(sign)) || undefined
    })
  }

  #settingsOf(node: number): object {
    const seeds = this.#nodes.map((each) => `127.0.0.${each}:${this.#peerPort}`).join()
    return {
      cluster_name: 'dure',
      partitioner: 'org.apache.cassandra.dht.Murmur3Partitioner',
      num_tokens: 1,
      initial_token: `${BigInt(node - 2) * (2n ** 64n / 3n)}`,
      endpoint_snitch: 'SimpleSnitch',
      seed_provider: [
        { class_name: 'org.apache.cassandra.locator.SimpleSeedProvider', parameters: [{ seeds }] },
      ],
      listen_address: `127.0.0.${node}`,
      rpc_address: `127.0.0.${node}`,
      storage_port: this.#peerPort,
      native_transport_port: this.#clientPort,
      commitlog_sync: 'batch',
      ...this.#options.settings,
    }
  }
}
