import { execFile } from 'node:child_process'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { CassandraCluster, findCassandra } from '../../../bench/contenders/cassandra/cassandra-cluster.ts'
import { type CassandraOptions, cassandra } from '../../../src/entries/cassandra.ts'
import { open } from '../../../src/entries/index.ts'
import { codeBlocks, readPage, withClose } from '../../support/pages/page.ts'
import { hasPrerequisite } from '../../support/prerequisite.ts'
import { temporaryDirectory } from '../../support/temporary-directory.ts'

const jars = findCassandra()
hasPrerequisite({
  name: 'Cassandra',
  isPresent: jars !== undefined,
  remedy: 'npm run test:long -- cassandra installs it',
})
const run = promisify(execFile)
const call = { timeoutMs: 60_000 }
const eventual = { consistency: 'eventual' } as const
const refusal = (says: string) => ({
  code: 'invalid',
  outcome: 'failed',
  message: expect.stringContaining(says),
})

/** Runs a program on the sources, and returns its output. It must end by itself. */
async function runProgram(code: string): Promise<string> {
  const entry = (name: string) => `'${new URL(`../../../src/entries/${name}.ts`, import.meta.url)}'`
  const program = code
    .replace("'dure'", entry('index'))
    .replace("'dure/engines/cassandra'", entry('cassandra'))
  const args = ['--input-type=module-typescript', '--eval', program]
  return (await run(process.execPath, args, { timeout: 90_000 })).stdout
}

/** Creates a self-signed certificate that names only the host `localhost`. */
async function createKeystore(keystore: string) {
  const password = 'for-tests'
  const keytool = (words: string) =>
    run('keytool', [...words.split(' '), '-keystore', keystore, '-storepass', password])
  await keytool('-genkeypair -keyalg RSA -dname CN=localhost -ext san=dns:localhost')
  const { stdout: certificate } = await keytool('-exportcert -rfc')
  return { certificate, settings: { enabled: true, optional: true, keystore, keystore_password: password } }
}

describe.runIf(jars)('one node of a real Cassandra', { timeout: 300_000 }, () => {
  let cluster: CassandraCluster
  let ca: string
  async function putWith(options: Partial<CassandraOptions>): Promise<void> {
    await using dure = await open({ engine: cassandra({ endpoints: cluster.endpoints, ...options }) })
    await dure.keyspace('rows', eventual).put('key', 1, call)
  }

  beforeAll(async () => {
    const directory = temporaryDirectory('cassandra')
    const keystore = await createKeystore(join(directory, 'keystore'))
    ca = keystore.certificate
    const settings = { client_encryption_options: keystore.settings }
    cluster = await CassandraCluster.start({ jars: jars!, directory, isShortLived: true, nodes: 1, settings })
  }, 500_000)
  afterAll(() => cluster?.[Symbol.asyncDispose]())

  test('the first example of the page works', async () => {
    const { code } = codeBlocks(await readPage('docs/stores/cassandra.md')).find(
      ({ language }) => language === 'ts',
    )!
    expect(await runProgram(withClose(code).replace('127.0.0.1:9042', cluster.endpoints[0]!))).toBe(
      'open\nuser-1/age 34\nuser-1/visits 12\n',
    )
  })

  test.for([{}, { copies: 3 }, { copies: 2 }])('%j is refused with a remedy that works', async (options) => {
    const keyspace = `remedy_${options.copies}`
    await expect(putWith({ ...options, keyspace })).rejects.toMatchObject(
      refusal('Cassandra has only 1 node: add nodes, or pass copies: 1'),
    )
    await putWith({ keyspace, copies: 1 })
  })

  test('a keyspace with three replicas serves the calls that need one, and refuses the others', async () => {
    await using dure = await open({
      engine: cassandra({ endpoints: cluster.endpoints, keyspace: 'three', write: 1 }),
    })
    const rows = dure.keyspace('rows', eventual)
    await rows.put('key', 1, call)
    await expect(rows.get('key', call)).rejects.toMatchObject(refusal('a call needs 2 of the replicas'))
    await expect(putWith({ keyspace: 'three', write: 2 })).rejects.toMatchObject(
      refusal('alter its replication'),
    )
  })

  test.for(['await using', 'const'])(
    'a wrong data center is named, and a program with `%s` ends',
    async (binding) => {
      const output = await runProgram(`
      import { open } from 'dure'
      import { cassandra } from 'dure/engines/cassandra'
      ${binding} dure = await open({ engine: cassandra({ endpoints: ['${cluster.endpoints}'], dataCenter: 'seoul' }) })
      await dure.keyspace('rows').get('key', { timeoutMs: 60_000 }).catch((error) => console.log(error.code, error.message))`)
      expect(output).toMatch(/^invalid .*seoul.*datacenter1/)
    },
  )

  test('a certificate is accepted for the host name that it has, and for nothing else', async () => {
    const byName = { copies: 1, endpoints: [cluster.endpoints[0]!.replace('127.0.0.1', 'localhost')] }
    await putWith({ ...byName, tls: { ca } })
    await putWith({ copies: 1, tls: { ca, servername: 'localhost' } })
    await expect(putWith({ copies: 1, tls: { ca } })).rejects.toMatchObject(
      refusal('name on the certificate'),
    )

    const refused = [{}, { ca, servername: 'other' }]
    for (const tls of refused) {
      await using dure = await open({ engine: cassandra({ ...byName, tls }) })
      await expect(dure.keyspace('rows').get('key', { timeoutMs: 3_000 })).rejects.toMatchObject({
        outcome: 'failed',
      })
    }
  })
})
