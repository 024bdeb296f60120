import { execFile } from 'node:child_process'
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { describe, expect, test } from 'vitest'
import { ProcessCluster } from '../../../src/proof/clusters/processes/process-cluster.ts'

const execute = promisify(execFile)
const importSources = new URL('../../support/releases/import-sources.ts', import.meta.url).href
const env = {
  ...process.env,
  NODE_COMPILE_CACHE: join(import.meta.dirname, '../../../node_modules/.cache/compiled'),
}

/** The programs normally take seconds, but up to a minute on a busy machine. */
const TIMEOUT_MS = 150_000

/** Runs a program as its user would; `dure` is today's code. Fails when it ends with an error. */
async function run(program: URL, args: readonly string[] = []): Promise<string> {
  const { stdout } = await execute(
    process.execPath,
    ['--import', importSources, fileURLToPath(program), ...args],
    { env, timeout: TIMEOUT_MS },
  )
  return stdout
}

/** What the program printed with the release itself. */
const released = (program: URL): string =>
  readFileSync(new URL(program.href.replace(/\.ts$/, '.txt')), 'utf8')

describe.concurrent('programs written for 8c670ad print the same output', {
  timeout: TIMEOUT_MS + 10_000,
}, () => {
  test.for([
    ['dure-engine', new URL('./8c670ad/dure-engine.ts', import.meta.url)],
    ['engines-etcd', new URL('./8c670ad/engines-etcd.ts', import.meta.url)],
    ['raft', new URL('./8c670ad/raft.ts', import.meta.url)],
    ['sim', new URL('./8c670ad/sim.ts', import.meta.url)],
    ['testing', new URL('./8c670ad/testing.ts', import.meta.url)],
    ['verify-checks', new URL('./8c670ad/verify-checks.ts', import.meta.url)],
    ['verify-histories', new URL('./8c670ad/verify-histories.ts', import.meta.url)],
    ['verify-transactions', new URL('./8c670ad/verify-transactions.ts', import.meta.url)],
  ] as const)('%s', async ([, program]) => {
    expect(await run(program)).toBe(released(program))
  })

  test('the program dure.ts prints the same output, in a directory and on a cluster', async () => {
    const program = new URL('./8c670ad/dure.ts', import.meta.url)
    await using cluster = await ProcessCluster.start({ nodeCount: 1 })
    expect(await run(program, cluster.addresses)).toBe(released(program))
  })
})

describe.concurrent('programs written for later releases print the same output', {
  timeout: TIMEOUT_MS + 10_000,
}, () => {
  test.for([
    ['events', new URL('./df238f8/events.ts', import.meta.url)],
    ['jobs', new URL('./df238f8/jobs.ts', import.meta.url)],
    ['sagas', new URL('./df238f8/sagas.ts', import.meta.url)],
    ['features', new URL('./3f3a729/features.ts', import.meta.url)],
    ['blobs-and-repairs', new URL('./d0fd73ef/blobs-and-repairs.ts', import.meta.url)],
    ['schema-types', new URL('./d0fd73ef/schema-types.ts', import.meta.url)],
    ['jobs-and-data', new URL('./e9567fdc/jobs-and-data.ts', import.meta.url)],
    ['held-and-patched-sagas', new URL('./e9567fdc/held-and-patched-sagas.ts', import.meta.url)],
    ['conversations', new URL('./a41d3011/conversations.ts', import.meta.url)],
    ['history-and-tags', new URL('./a41d3011/history-and-tags.ts', import.meta.url)],
    ['registry', new URL('./a41d3011/registry.ts', import.meta.url)],
    ['repairs-and-outages', new URL('./72005c79/repairs-and-outages.ts', import.meta.url)],
  ] as const)('%s', async ([, program]) => {
    expect(await run(program)).toBe(released(program))
  })
})

test('together they use every name that 8c670ad exported', () => {
  const directory = join(import.meta.dirname, '8c670ad')
  const programs = readdirSync(directory).filter((file) => file.endsWith('.ts'))
  // The compiler refuses an import that is not used.
  const imported = programs.flatMap((file) =>
    [
      ...readFileSync(join(directory, file), 'utf8').matchAll(/^import \{([^}]+)\} from '(dure[\w/]*)'/gm),
    ].flatMap(([, names, entry]) =>
      names!.split(',').map((name) => `${entry}: ${name.trim().replace(/^type /, '')}`),
    ),
  )
  const names = readFileSync(join(import.meta.dirname, '../surface/testdata/8c670ad/names.txt'), 'utf8')
  const exported = names.split('\n').filter((name) => /^dure[\w/]*: /.test(name))
  expect(exported.length).toBeGreaterThan(0)
  expect(exported.filter((name) => !imported.includes(name))).toEqual([])
})
