import { execFileSync } from 'node:child_process'
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { ServerProcess } from '../../bench/contenders/server-process.ts'
import { freePorts } from '../../src/proof/clusters/free-ports.ts'
import { WaitAborted, waitFor } from '../../src/proof/clusters/wait-for.ts'

export const PASSWORD = 'test-password'
const CLUSTER_ID = Buffer.from('dure-test-broker').toString('base64url')
const IDS = [1, 2, 3]

export interface SecuredKafkaCluster extends Disposable {
  readonly brokers: readonly string[]
  /** The brokers' self-signed certificate. */
  readonly ca: string
  kill(brokerId: number): void
}

/** Starts three brokers on loopback. Clients need TLS, and SASL as the user `app`. */
export async function startSecuredKafkaCluster(
  { java, classPath }: { readonly java: string; readonly classPath: string },
  directory: string,
): Promise<SecuredKafkaCluster> {
  const ports = await freePorts(9)
  const address = (id: number, listener: number): string => `127.0.0.1:${ports[3 * (id - 1) + listener]}`
  const subject = ['-subj', '/CN=kafka', '-addext', 'subjectAltName=IP:127.0.0.1']
  const request = ['req', '-x509', '-newkey', 'rsa:2048', '-nodes', '-keyout', 'key.pem', '-out', 'ca.pem']
  execFileSync('openssl', [...request, ...subject], { cwd: directory, stdio: 'pipe' })
  const ca = readFileSync(join(directory, 'ca.pem'), 'utf8')
  writeFileSync(join(directory, 'store.pem'), readFileSync(join(directory, 'key.pem'), 'utf8') + ca)
  const module = (name: string): string => `org.apache.kafka.common.security.${name}LoginModule required`
  const settingsOf = (id: number): string => `
    process.roles=broker,controller
    node.id=${id}
    controller.quorum.voters=${IDS.map((each) => `${each}@${address(each, 2)}`).join()}
    listeners=CLIENT://${address(id, 0)},INTERNAL://${address(id, 1)},CONTROLLER://${address(id, 2)}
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
    min.insync.replicas=2
    log.cleaner.backoff.ms=200
    log.cleaner.dedupe.buffer.size=8388608
  `
  const scram = [256, 512].flatMap((bits) => [
    '--add-scram',
    `SCRAM-SHA-${bits}=[name=app,password=${PASSWORD}]`,
  ])
  const servers = await Promise.all(
    IDS.map(async (id) => {
      mkdirSync(join(directory, `${id}`))
      const settings = join(directory, `${id}`, 'server.properties')
      writeFileSync(settings, settingsOf(id))
      const flags = ['-Xmx384m', '-XX:+UseSerialGC', '-XX:TieredStopAtLevel=1', '-cp', classPath]
      const logPath = join(directory, `${id}`, 'kafka.log')
      const run = (...args: string[]) =>
        new ServerProcess({ program: java, args: [...flags, ...args], logPath })
      await run('kafka.tools.StorageTool', 'format', '-t', CLUSTER_ID, '-c', settings, ...scram).exited
      return { server: run('kafka.Kafka', settings), logPath }
    }),
  )
  await waitFor('three Kafka brokers', 150_000, async () => {
    for (const { server } of servers)
      if (!server.isRunning) throw new WaitAborted(`kafka ended: ${server.lastOutput}`)
    return (
      servers.every(({ logPath }) => readFileSync(logPath, 'utf8').includes('Kafka Server started')) ||
      undefined
    )
  })
  return {
    brokers: IDS.map((id) => address(id, 0)),
    ca,
    kill: (id) => servers[id - 1]!.server.kill(),
    [Symbol.dispose]() {
      for (const { server } of servers) server.kill()
    },
  }
}
