import { execFile } from 'node:child_process'
import { existsSync } from 'node:fs'
import { mkdir, readFile, rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { promisify } from 'node:util'
import { beforeAll, describe, expect, test } from 'vitest'
import { codeBlocks, readPage } from '../../support/pages/page.ts'
import { hasPrerequisite } from '../../support/prerequisite.ts'
import { temporaryDirectory } from '../../support/temporary-directory.ts'
import { userEnvironment } from '../../support/terminal.ts'

interface Node {
  readonly version: string
  readonly path: string
}

const execute = promisify(execFile)
const root = join(import.meta.dirname, '../../..')

/** The oldest version that `engines` allows. */
const OLDEST_NODE = '26.0.0'

const directory = temporaryDirectory('installs')
const nodes = await findNodes()

/**
 * Tests each installation method in the README, and runs the README's first program on every available Node version.
 */
describe('Dure', { timeout: 600_000 }, () => {
  /** Contains only committed files, because a git URL installs nothing else. */
  const clone = join(directory, 'clone')
  let program: string

  beforeAll(async () => {
    program = codeBlocks(await readPage('README.md')).find(({ language }) => language === 'js')!.code
    await execute('git', ['clone', '--quiet', root, clone])
  })

  describe.each([
    // The first installation starts from a clone without packages.
    { way: 'as a folder', source: () => clone },
    { way: 'from a git URL', source: () => `git+${pathToFileURL(clone)}` },
    { way: 'from a packed file', source: () => packedFile(clone) },
  ])('installed $way', ({ way, source }) => {
    const project = join(directory, way.replaceAll(' ', '-'))

    beforeAll(async () => {
      await install(project, await source())
      await writeFile(join(project, 'first.mjs'), program)
    }, 600_000)

    test.each(nodes)('runs the first program on Node $version', (node) => runs(node, project))
  })

  test('says what to do if a git URL was installed without scripts', async () => {
    const project = join(directory, 'unbuilt')
    await mkdir(project)
    await writeFile(join(project, 'package.json'), JSON.stringify({ name: 'empty', private: true }))
    await npm(['install', '--ignore-scripts', `git+${pathToFileURL(clone)}`], project)
    // Older versions of npm build the package despite the flag.
    const isBuilt = existsSync(join(project, 'node_modules/dure/dist/cli'))
    const output = await npm(['exec', '--', 'dure', '--version'], project).catch((error) => error.stderr)
    expect(output).toMatch(isBuilt ? /^\d+\.\d+\.\d+/ : /is not built.*Install a tarball/)
  })

  describe('in the tests of its user', () => {
    const project = join(directory, 'tests')

    beforeAll(async () => install(project, await packedFile(clone)), 600_000)

    test.each(nodes)('survives the loss of its leader on Node $version', async (node) => {
      const program = `
        import { testCluster } from 'dure/testing'
        const cluster = await testCluster({ simulated: false })
        const counts = (await cluster.open()).keyspace('counts')
        await counts.put('a', 1)
        await cluster.kill(await cluster.leader())
        console.log((await counts.get('a')).value)
        await cluster.close()
      `
      const { stdout } = await execute(node.path, ['--input-type=module', '--eval', program], {
        cwd: project,
      })
      expect(stdout).toBe('1\n')
    })
  })

  describe('bundled by esbuild', () => {
    const project = join(directory, 'bundled')

    beforeAll(async () => {
      await install(project, await packedFile(clone))
      await npm(['install', '--no-save', 'esbuild'], project)
      await writeFile(join(project, 'source.mjs'), program)
      const settings = ['--bundle', '--platform=node', '--format=esm', '--outfile=first.mjs']
      await npm(['exec', '--', 'esbuild', 'source.mjs', ...settings], project)
      // Bundled packages must not also be needed as dependencies.
      await rm(join(project, 'node_modules/dure'), { recursive: true })
    }, 600_000)

    test.each(nodes)('runs the first program on Node $version', (node) => runs(node, project))
  })
})

let packed: Promise<string> | undefined
/** Packed once. */
const packedFile = (clone: string): Promise<string> => (packed ??= pack(clone))

async function pack(clone: string): Promise<string> {
  await npm(['pack', '--pack-destination', directory], clone)
  const { version } = JSON.parse(await readFile(join(clone, 'package.json'), 'utf8')) as { version: string }
  return join(directory, `dure-${version}.tgz`)
}

async function install(project: string, source: string): Promise<void> {
  await mkdir(project)
  await writeFile(join(project, 'package.json'), JSON.stringify({ name: 'empty', private: true }))
  // npm warns if this Node version is outside the `engines` of a package.
  expect(await npm(['install', source], project)).not.toContain('EBADENGINE')
}

async function runs(node: Node, project: string): Promise<void> {
  await rm(join(project, 'data'), { recursive: true, force: true })
  const { stdout } = await execute(node.path, ['first.mjs'], { cwd: project })
  expect(stdout).toBe("1\n{ id: 'o-1' }\n")
}

/** The Node that runs this test, and the oldest supported one. */
async function findNodes(): Promise<readonly Node[]> {
  const own = { version: process.versions.node, path: process.execPath }
  // The packages of other platforms have other names, and lack some versions.
  if (process.platform !== 'linux') return [own]
  const home = join(directory, OLDEST_NODE)
  const name = `node-linux-${process.arch}`
  await mkdir(home)
  const isPresent = await npm(['install', '--prefix', home, `${name}@${OLDEST_NODE}`], home).then(
    () => true,
    () => false,
  )
  const oldest = { version: OLDEST_NODE, path: join(home, 'node_modules', name, 'bin/node') }
  const remedy = `${name} could not be installed`
  return hasPrerequisite({ name: `Node ${OLDEST_NODE}`, isPresent, remedy }) ? [own, oldest] : [own]
}

/** Resolves with all its output. */
async function npm(args: readonly string[], cwd: string): Promise<string> {
  const { stdout, stderr } = await execute('npm', ['--no-fund', '--no-audit', '--prefer-offline', ...args], {
    cwd,
    env: userEnvironment(),
    shell: process.platform === 'win32',
    maxBuffer: 64 << 20,
  })
  return stdout + stderr
}
