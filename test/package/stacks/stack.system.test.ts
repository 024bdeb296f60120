import pg from 'pg'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { type TestPostgres, testCluster, testPostgres } from '../../../src/entries/testing.ts'
import { readPage } from '../../support/pages/page.ts'
import { isLong } from '../../support/size.ts'
import { packedPackage } from '../packed.ts'
import { integrationChecks } from './integration-checks.ts'
import { type Environment, Project } from './project.ts'
import { stacks } from './stacks.ts'

const selected = stacks
  .filter(({ isQuick }) => isQuick || isLong)
  .map((stack) => ({ ...stack, title: [stack.name, stack.version, stack.variant ?? []].flat().join(' ') }))

const versionsOf = (name: string): string[] => [
  ...new Set(
    stacks.filter((stack) => stack.name.toLowerCase() === name.toLowerCase()).map(({ version }) => version),
  ),
]

test('the installation page lists exactly the versions that are tested', async () => {
  const page = await readPage('docs/start/install.md')
  const rows = [...page.matchAll(/^\| \[(.+?)\]\(.+?\) \| (\d.+?) \|$/gm)]
  expect(Object.fromEntries(rows.map(([, name, versions]) => [name, versions]))).toEqual(
    Object.fromEntries(stacks.map(({ name }) => [name, versionsOf(name).join(', ')])),
  )
})

test.for(['express', 'fastify', 'hono'])(
  'the lower bounds of the peer range of %s are tested',
  async (name) => {
    const { peerDependencies } = JSON.parse(await readPage('package.json'))
    const bounds = (peerDependencies[name] as string).split(' || ').map((range) => range.replace('^', ''))
    expect(versionsOf(name)).toEqual(expect.arrayContaining(bounds))
  },
)

test('any PGlite is a valid peer, because npm would otherwise refuse to install Dure beside it', async () => {
  expect(JSON.parse(await readPage('package.json')).peerDependencies['@electric-sql/pglite']).toBe('*')
})

test.for(['express', 'fastify', 'hono'])('the matrix uses every export of dure/%s', async (name) => {
  const namesIn = (source: string, lists: RegExp): string[] =>
    [...source.matchAll(lists)].flatMap(([, list]) => list!.match(/\b(?!type\b)\w+/g)!).sort()
  const exported = namesIn(await readPage(`src/entries/${name}.ts`), /^export (?:type )?\{([^}]+)\}/gm)
  const server = await readPage(`test/package/stacks/testdata/${name}.ts`)
  expect(namesIn(server, /^import \{([^}]+)\} from 'dure\//gm)).toEqual(exported)
  const functions = Object.keys(await import(`../../../src/entries/${name}.ts`))
  expect(Object.keys(integrationChecks)).toEqual(functions.sort())
})

describe.skipIf(process.platform === 'win32')(
  'the guide works with the packed package on',
  { timeout: 1_800_000 },
  () => {
    let tarball: string
    let server: TestPostgres
    let databases = 0

    beforeAll(async () => {
      server = await testPostgres()
      tarball = await packedPackage()
    })
    afterAll(() => server.close())

    for (const { title, guide, packages, type, scenario } of selected) {
      test(title, async () => {
        await using cleanup = new AsyncDisposableStack()
        await using project = await Project.create(guide)
        await project.write('package.json', { private: true, type })
        await project.run(
          `npm install --no-fund --no-audit --prefer-offline ${tarball} pg@8.23.1 ${packages.join(' ')}`,
        )
        await project.saveFiles()
        const cluster = async () => ({
          CLUSTER: cleanup.use(await testCluster({ nodes: 1 })).addresses.join(),
        })
        await scenario({ project, tarball, database, cluster })
      })
    }

    async function database(): Promise<Environment> {
      const name = `stack_${++databases}`
      const client = new pg.Client(server.urls[0])
      await client.connect()
      await client.query(`create database ${name}`).finally(() => client.end())
      const url = new URL(server.urls[0]!)
      url.pathname = name
      return { DATABASE_URL: url.href }
    }
  },
)
