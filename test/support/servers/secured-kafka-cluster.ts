import { execFileSync } from 'node:child_process'
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { ServerProcess } from '../../../bench/contenders/server-process.ts'
import { freePorts } from '../../../src/proof/clusters/free-ports.ts'
import { WaitAborted, waitFor } from '../../../src/proof/clusters/wait-for.ts'

export const PASSWORD = 'test-password'
const CLUSTER_ID = Buffer.from('dure-test-broker').toString('base64url')
const START_TIMEOUT_MS = 200_000
const STOP_TIMEOUT_MS = 60_000

export interface SecuredKafkaCluster extends Disposable {
  readonly brokers: readonly string[]
  /** The brokers' self-signed certificate. */
  readonly ca: string
  /** The listeners without TLS and SASL, whose clients are super users. */
  readonly plaintextBrokers: readonly string[]
  kill(brokerId: number): void
  /** Shuts a broker down cleanly, so that it first hands its partitions over. */
  stop(brokerId: number): Promise<void>
  start(brokerId: number): Promise<void>
}

/** Starts brokers on loopback. Clients need TLS, and SASL as the user `app`. Topics without ACLs are open to all. */
export async function startSecuredKafkaCluster(
  { java, classPath }: { readonly java: string; readonly classPath: string },
  directory: string,
  count: 2 | 3 = 3,
): Promise<SecuredKafkaCluster> {
  const ids = [1, 2, 3].slice(0, count)
  // Two controllers tolerate no more failures than one.
  const controllers = count === 3 ? ids : [1]
  const ports = await freePorts(3 * count)
  const address = (id: number, listener: number): string => `127.0.0.1:${ports[3 * (id - 1) + listener]}`
  const subject = ['-subj', '/CN=kafka', '-addext', 'subjectAltName=IP:127.0.0.1']
  const request = ['req', '-x509', '-newkey', 'rsa:2048', '-nodes', '-keyout', 'key.pem', '-out', 'ca.pem']
  execFileSync('openssl', [...request, ...subject], { cwd: directory, stdio: 'pipe' })
  const ca = readFileSync(join(directory, 'ca.pem'), 'utf8')
  writeFileSync(join(directory, 'store.pem'), readFileSync(join(directory, 'key.pem'), 'utf8') + ca)
  const module = (name: string): string => `org.apache.kafka.common.security.${name}LoginModule required`
  const settingsOf = (id: number): string => `
    process.roles=broker${controllers.includes(id) ? ',controller' : ''}
    node.id=${id}
    controller.quorum.voters=${controllers.map((each) => `${each}@${address(each, 2)}`).join()}
    listeners=CLIENT://${address(id, 0)},INTERNAL://${address(id, 1)}${controllers.includes(id) ? `,CONTROLLER://${address(id, 2)}` : ''}
    listener.security.protocol.map=CLIENT:SASL_SSL,INTERNAL:PLAINTEXT,CONTROLLER:PLAINTEXT
    inter.broker.listener.name=INTERNAL
    controller.listener.names=CONTROLLER
    ssl.keystore.type=PEM
    ssl.keystore.location=${join(directory, 'store.pem')}
    sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-256,SCRAM-SHA-512
    listener.name.client.plain.sasl.jaas.config=${module('plain.Plain')} user_app="${PASSWORD}";
    listener.name.client.scram-sha-256.sasl.jaas.config=${module('scram.Scram')};
    listener.name.client.scram-sha-512.sasl.jaas.config=${module('scram.Scram')};
    authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer
    super.users=User:ANONYMOUS
    allow.everyone.if.no.acl.found=true
    log.dirs=${join(directory, `${id}`, 'data')}
    default.replication.factor=${count}
    min.insync.replicas=${count - 1}
    log.cleaner.backoff.ms=200
    log.cleaner.dedupe.buffer.size=8388608
  `
  const scram = [256, 512].flatMap((bits) => [
    '--add-scram',
    `SCRAM-SHA-${bits}=[name=app,password=${PASSWORD}]`,
  ])
  const pathOf = (id: number, name: string): string => join(directory, `${id}`, name)
  const servers = new Map<number, ServerProcess>()
  const run = (id: number, ...args: string[]): ServerProcess => {
    const flags = ['-Xmx384m', '-XX:+UseSerialGC', '-XX:TieredStopAtLevel=1', '-cp', classPath]
    const server = new ServerProcess({
      program: java,
      args: [...flags, ...args],
      logPath: pathOf(id, 'kafka.log'),
    })
    servers.set(id, server)
    return server
  }
  const start = async (id: number): Promise<void> => {
    const starts = (): number =>
      readFileSync(pathOf(id, 'kafka.log'), 'utf8').split('Kafka Server started').length
    const before = starts()
    const server = run(id, 'kafka.Kafka', pathOf(id, 'server.properties'))
    await waitFor(`Kafka broker ${id}`, START_TIMEOUT_MS, async () => {
      if (!server.isRunning) throw new WaitAborted(`kafka ended: ${server.lastOutput}`)
      return starts() > before || undefined
    })
  }
  await Promise.all(
    ids.map(async (id) => {
      mkdirSync(join(directory, `${id}`))
      const settings = pathOf(id, 'server.properties')
      writeFileSync(settings, settingsOf(id))
      await run(id, 'kafka.tools.StorageTool', 'format', '-t', CLUSTER_ID, '-c', settings, ...scram).exited
      await start(id)
    }),
  )
  return {
    brokers: ids.map((id) => address(id, 0)),
    plaintextBrokers: ids.map((id) => address(id, 1)),
    ca,
    kill: (id) => servers.get(id)!.kill(),
    stop: (id) => servers.get(id)!.stop(STOP_TIMEOUT_MS),
    start,
    [Symbol.dispose]() {
      for (const server of servers.values()) server.kill()
    },
  }
}
