import { execFile } from 'node:child_process'
import { mkdir, mkdtemp, readFile, symlink, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { beforeAll, describe, expect, test } from 'vitest'
import { codeBlocks, readPage } from '../support/pages/page.ts'
import { temporaryDirectory } from '../support/temporary-directory.ts'
import { packedPackage } from './packed.ts'

const execute = promisify(execFile)
const root = join(import.meta.dirname, '../..')

/** They are fetched on demand, so that neither `npm ci` nor an installation from a git URL waits for them. */
const LINTERS = [
  { name: 'publint', version: '0.3.25', options: ['--strict'] },
  { name: '@arethetypeswrong/cli', version: '0.18.5', options: ['--format=ascii'] },
]

/** Every start of an application parses this code. Load a rarely used part with `import()` before you raise the limit. */
const MAIN_ENTRY_BYTES_MAX = 2_250_000

describe('the packed package', { timeout: 300_000 }, () => {
  let directory: string
  let project: string
  let tarball: string
  let packedFiles: string[]

  beforeAll(async () => {
    directory = temporaryDirectory('package')
    project = join(directory, 'project')
    await mkdir(project)
    tarball = await packedPackage()
    const { stdout: listing } = await execute('tar', ['-tzf', tarball])
    packedFiles = listing
      .trim()
      .split(/\r?\n/)
      .map((path) => path.slice('package/'.length))
    await writeFile(
      join(project, 'package.json'),
      JSON.stringify({ name: 'empty', private: true, type: 'module' }),
    )
    await npm(['install', '--no-fund', '--no-audit', '--prefer-offline', tarball], project)
  }, 300_000)

  test('contains no tests, CI scripts or benchmarks', () => {
    expect(packedFiles.filter((path) => /\.test\.|^test\/|testdata|^\.ci|^bench/.test(path))).toEqual([])
    expect(packedFiles).toContain('LICENSE')
    expect(packedFiles).toContain('bin/dure.js')
  })

  test.for(LINTERS)('passes $name', async ({ name, version, options }) => {
    const line = ['exec', '--yes', '--prefer-offline', '--', `${name}@${version}`, tarball, ...options]
    await npm(line, directory).catch((cause: { stdout: string }) => {
      throw new Error(`${name} failed:\n${cause.stdout}`, { cause })
    })
  })

  test("runs the README's first program and imports from every entry", async () => {
    const { code } = codeBlocks(await readPage('README.md')).find(({ language }) => language === 'js')!
    await writeFile(join(project, 'first.mjs'), code)
    const { stdout } = await execute(process.execPath, ['first.mjs'], { cwd: project })
    expect(stdout).toBe("1\n{ id: 'o-1' }\n")
    await importsEverything()
  })

  test('keeps a value in a directory', () => keepsValue())

  test('provides real and simulated test clusters to the test suite of a user', async () => {
    // The project installs its own vitest, as a user's project would.
    await symlink(join(root, 'node_modules/vitest'), join(project, 'node_modules/vitest'), 'junction')
    await writeFile(join(project, 'cluster.test.js'), suite)
    const vitest = join(root, 'node_modules/vitest/vitest.mjs')
    const { stdout } = await execute(
      process.execPath,
      [vitest, 'run', '--testTimeout=60000', '--root', project],
      { cwd: project },
    )
    expect(stdout).toMatch(/2 passed/)
  })

  test('runs its command', async () => {
    const command = join(project, 'node_modules/dure/bin/dure.js')
    const { stdout } = await execute(process.execPath, [command, '--version'], { cwd: project })
    expect(stdout.trim()).toMatch(/^\d+\.\d+\.\d+/)
  })

  test('checks a history, from code and by its command', async () => {
    await writeFile(join(project, 'history.edn'), staleRead)
    await writeFile(join(project, 'r.txt'), 'w 0 0\n=====\nr 0 0\n')
    const program = `
      import { checkLinearizable, checkTransactions, models, readHistory } from 'dure/verify'
      const verdict = checkLinearizable(readHistory('history.edn'), models.casRegister({ initial: null }))
      console.log(verdict.verdict, typeof verdict.witness.drawing, typeof checkTransactions)
    `
    const { stdout } = await execute(process.execPath, ['--input-type=module', '--eval', program], {
      cwd: project,
    })
    expect(stdout.trim()).toBe('invalid string function')
    const check = (...args: readonly string[]) =>
      execute(process.execPath, [join(project, 'node_modules/dure/bin/dure.js'), 'check', ...args], {
        cwd: project,
      })
    await expect(check('history.edn', '--model', 'cas-register')).rejects.toMatchObject({
      code: 1,
      stdout: expect.stringMatching(/^invalid {2}/),
    })
    expect((await check('r.txt', '--format', 'isolation', '--consistency', 'causal')).stdout).toMatch(
      /^valid {4}/,
    )
    await expect(check('history.edn', '--model', 'registr')).rejects.toMatchObject({
      code: 64,
      stderr: expect.stringContaining('Did you mean register?'),
    })
  })

  test('runs the code of docs/testing/fault-injection.md, and gets the verdicts that the page describes', async () => {
    const page = await readFile(join(root, 'docs/testing/fault-injection.md'), 'utf8')
    const blocks = [...page.matchAll(/```ts\n(\/\/ ([\w.]+\.ts)[\s\S]*?)```/g)].map(([, code, name]) => ({
      code,
      name,
    }))
    expect(blocks.map(({ name }) => name)).toEqual(['service.ts', 'prove.ts', 'service.ts'])
    const prove = async (service: string) => {
      await writeFile(join(project, 'service.ts'), service)
      await writeFile(join(project, 'prove.ts'), blocks[1]!.code!)
      return execute(process.execPath, ['prove.ts'], { cwd: project }).then(
        (output) => ({ code: 0, ...output }),
        (error: { code: number; stdout: string; stderr: string }) => error,
      )
    }
    const broken = await prove(blocks[0]!.code!)
    expect(broken.stdout, broken.stderr).toMatch(/^invalid {2}Key \d+ is not linearizable/)
    expect(broken.code).toBe(1)
    const mended = await prove(blocks[2]!.code!)
    expect(mended.stdout, mended.stderr).toMatch(/^valid {4}The history is linearizable\./)
    expect(mended.code).toBe(0)
  })

  test('loads only the checkers when dure/verify is imported', async () => {
    const sources = await loadedSources("await import('dure/verify')")
    expect(sources).toContainEqual(expect.stringMatching(/^src\/proof\/verify\//))
    const allowed =
      /^src\/(entries\/verify\.ts$|foundation\/|proof\/(verify|files)\/|runtime\/node\/disk\/read-chunks\.ts$)/
    expect(sources.filter((path) => !allowed.test(path))).toEqual([])
  })

  test('loads no engine, server or command with its main entry', async () => {
    const sources = await loadedSources("await import('dure')")
    expect(sources).toContain('src/app/open.ts')
    expect(
      sources.filter((path) =>
        /^(node_modules\/(hono|zod)|src\/(cli|server|engines|proof|cluster\/storage))\//.test(path),
      ),
    ).toEqual([])
  })

  test('loads no page, and a bounded amount of code, with its main entry', async () => {
    const texts = await loadedFiles("await import('dure')")
    expect(texts.filter((text) => text.includes('page-assets.ts'))).toEqual([])
    expect(Buffer.byteLength(texts.join(''))).toBeLessThan(MAIN_ENTRY_BYTES_MAX)
  })

  test('ships the licence of each package that it bundles', async () => {
    const notices = await readFile(join(project, 'node_modules/dure/dist/THIRD-PARTY-LICENSES.md'), 'utf8')
    for (const name of ['@dagrejs/dagre', 'commander', 'hono', 'lru-cache', 'preact', 'zod'])
      expect(notices).toContain(`## ${name} `)
  })

  test('gives import and require the same classes, and readable stack traces', async () => {
    const program = `
      import { createRequire } from 'node:module'
      import { DureError } from 'dure'
      const require = createRequire(import.meta.url)
      const error = await require('dure').open({}).catch((error) => error)
      console.log(error instanceof DureError, /at checkOpenOptions /.test(error.stack))
    `
    const { stdout } = await execute(process.execPath, ['--input-type=module', '--eval', program], {
      cwd: project,
    })
    expect(stdout).toBe('true true\n')
  })

  test('recognizes the errors of a second copy, as in the routes of Next.js', async () => {
    const program = `
      const first = require('dure')
      for (const path of Object.keys(require.cache)) delete require.cache[path]
      const second = require('dure')
      const error = new first.DureError('invalid', 'a message')
      class Subclass extends second.DureError {}
      console.log(first.DureError === second.DureError, error instanceof second.DureError, error instanceof Subclass)
    `
    const { stdout } = await execute(process.execPath, ['--input-type=commonjs', '--eval', program], {
      cwd: project,
    })
    expect(stdout).toBe('false true false\n')
  })

  test('loads no native module for PostgreSQL', async () => {
    // The project has no pg, so opening fails after the engine's code has been loaded, and before it connects.
    const sources = await loadedSources(`
      const [{ open }, { postgres }] = [await import('dure'), await import('dure/engines/postgres')]
      await open({ engine: postgres({ url: 'postgres://127.0.0.1/shop' }) }).catch((error) => {
        if (error.code !== 'unsupported') throw error
      })
    `)
    expect(sources).toContain('src/engines/postgres/postgres-store.ts')
    expect(sources.filter((path) => /lmdb|kernel-locks/.test(path))).toEqual([])
  })

  test.for(['--help', 'queue list --help'])(
    'prints for dure %s what the source prints, although it loads commands lazily',
    async (line) => {
      const output = (program: string) =>
        execute(process.execPath, [program, ...line.split(' ')], { cwd: project })
          .catch((failed: { stdout: string; stderr: string }) => failed)
          .then(({ stdout, stderr }) => stdout + stderr)
      const [packed, source] = await Promise.all([
        output(join(project, 'node_modules/dure/bin/dure.js')),
        output(join(root, 'src/cli/main.ts')),
      ])
      expect(packed).toContain('queue')
      expect(packed).toBe(source)
    },
  )

  test('runs dure simulate on worker threads', async () => {
    const command = join(project, 'node_modules/dure/bin/dure.js')
    await execute(process.execPath, [command, 'simulate', '--seeds', '1'], { cwd: project })
  })

  test('has no generic Uint8Array in the declarations of the library, which TypeScript 5.4 would reject', async () => {
    const declarations = packedFiles.filter((path) => /\.d\.m?ts$/.test(path))
    expect(declarations.length).toBeGreaterThan(100)
    const generic: string[] = []
    for (const path of declarations) {
      if (/(int\d+Array|\bBuffer)</.test(await readFile(join(project, 'node_modules/dure', path), 'utf8')))
        generic.push(path)
    }
    expect(generic, 'annotate the exported value as Uint8Array').toEqual([])
  })

  test('works in CommonJS programs, and with compilers that do not support the exports field', async () => {
    const program = `
      import { open } from 'dure'
      async function main(): Promise<void> {
        const dure = await open({ directory: './common' })
        console.log((await dure.keyspace<number>('counts').put('a', 1)).version > 0)
        await dure.close()
      }
      void main()
    `
    await writeFile(join(project, 'common.cts'), program)
    const compiler = join(root, 'node_modules/typescript/bin/tsc')
    const settings = ['--module', 'commonjs', '--moduleResolution', 'bundler', '--target', 'es2022']
    const types = ['--types', 'node', '--typeRoots', join(root, 'node_modules/@types')]
    await execute(process.execPath, [compiler, ...settings, ...types, 'common.cts'], { cwd: project })
    const { stdout } = await execute(process.execPath, ['common.cjs'], { cwd: project })
    expect(stdout).toBe('true\n')
    const { main, types: declarations } = JSON.parse(
      await readFile(join(project, 'node_modules/dure/package.json'), 'utf8'),
    ) as Record<string, string>
    expect(packedFiles).toEqual(expect.arrayContaining([main, declarations].map((path) => path!.slice(2))))
  })

  test('refuses imports of files other than its entries', async () => {
    const inside = `await import('dure/dist/entries/index.js')`
    await expect(
      execute(process.execPath, ['--input-type=module', '--eval', inside], { cwd: project }),
    ).rejects.toThrow('ERR_PACKAGE_PATH_NOT_EXPORTED')
  })

  test('type-checks in a strict project', async () => {
    // The types of dure/hono are those of the project's own Hono.
    await symlink(join(root, 'node_modules/hono'), join(project, 'node_modules/hono'), 'junction')
    const entries = await entryPoints()
    const lines = entries.map((entry, i) => `import * as entry${i} from '${entry}'\nexport { entry${i} }`)
    await writeFile(join(project, 'use.ts'), lines.join('\n'))
    await typeCheck('use.ts')
  })

  test('declares exact types for handlers, and nothing that is internal', async () => {
    const program = `
      import { Dure, DureError, Queue, type BlockRuntime, type Event, type Job, type Steps } from 'dure'
      import type { Runtime, Simulation } from 'dure/sim'
      type Loose<Type> = { [Name in keyof Type]-?: 0 extends 1 & Type[Name] ? Name : never }[keyof Type]
      declare const loose: Loose<Job<string>> | Loose<Event<string>> | Loose<Steps>
      export const none: never = loose
      declare const dure: Dure, runtime: Runtime, opaque: BlockRuntime, simulation: Simulation
      void [new Dure(dure.store, runtime), new DureError('invalid', 'a fake'), dure.queue('mails') instanceof Queue]
      // @ts-expect-error: only dure.queue constructs one.
      void new Queue()
      // @ts-expect-error: it is internal.
      void opaque.pollTimer
      // @ts-expect-error: it is internal.
      void simulation.scheduleTick
    `
    await writeFile(join(project, 'surface.mts'), program)
    await typeCheck('surface.mts')
    const leaks: string[] = []
    for (const path of packedFiles.filter((path) => /\.d\.m?ts$/.test(path))) {
      if (/@internal|\bBlockContext\b/.test(await readFile(join(project, 'node_modules/dure', path), 'utf8')))
        leaks.push(path)
    }
    expect(leaks, 'mark the member that exposes it with @internal').toEqual([])
  })

  test('gives ES modules and CommonJS the same types, and ES modules no default export', async () => {
    const files = {
      'required.cts': `
        import { open } from 'dure'
        export const opened = open({ directory: './data' })
      `,
      'imported.mts': `
        // @ts-expect-error: Node would refuse to load this.
        import missing from 'dure'
        import type { Dure } from 'dure'
        import { opened } from './required.cjs'
        export const dure: Dure = await opened
      `,
      // Its declaration must name a type that it does not import.
      'inferred.mts': `
        import { dure } from './imported.mjs'
        export const mails = dure.queue<string>('mails')
        declare const bills: import('dure').Queue<{ cents: number }, void, { cents?: number }>
        void bills.add({})
        export const all: import('dure').Queue<unknown>[] = [bills]
      `,
    }
    await mkdir(join(project, 'formats'))
    for (const [name, code] of Object.entries(files)) await writeFile(join(project, 'formats', name), code)
    await typeCheck('formats', { declaration: true })
  })

  async function typeCheck(files: string, more: Readonly<Record<string, boolean>> = {}): Promise<void> {
    const settings = {
      compilerOptions: {
        ...more,
        noEmit: true,
        strict: true,
        module: 'nodenext',
        target: 'es2024',
        types: ['node'],
        lib: ['es2024', 'esnext.disposable'],
        typeRoots: [join(root, 'node_modules/@types')],
      },
      include: [files],
    }
    await writeFile(join(project, 'tsconfig.json'), JSON.stringify(settings))
    await execute(process.execPath, [
      join(root, 'node_modules/typescript/bin/tsc'),
      '--singleThreaded',
      '-p',
      project,
    ])
  }

  /** The source files whose code a program loads: the bundler names each in a comment. */
  async function loadedSources(code: string): Promise<string[]> {
    return (await loadedFiles(code)).flatMap((text) =>
      [...text.matchAll(/^\/\/ ((?:src|node_modules)\/\S+)$/gm)].map(([, path]) => path!),
    )
  }

  /** The text of each file that a program loads. */
  async function loadedFiles(code: string): Promise<string[]> {
    const program = `
      import { createRequire } from 'node:module'
      ${code}
      console.log(JSON.stringify(Object.keys(createRequire(import.meta.url).cache)))
    `
    const { stdout } = await execute(process.execPath, ['--input-type=module', '--eval', program], {
      cwd: project,
    })
    return Promise.all((JSON.parse(stdout) as string[]).map((path) => readFile(path, 'utf8')))
  }

  async function entryPoints(): Promise<string[]> {
    const manifest = JSON.parse(await readFile(join(project, 'node_modules/dure/package.json'), 'utf8'))
    const paths = Object.keys(manifest.exports).filter((path) => path !== './package.json')
    return paths.map((path) => path.replace('.', 'dure'))
  }

  async function keepsValue(): Promise<void> {
    const data = await mkdtemp(join(directory, 'data-'))
    const program = `
      import { open } from 'dure'
      const write = await open({ directory: ${JSON.stringify(data)} })
      await write.keyspace('accounts').put('alice', { balance: 90 })
      await write.close()
      const read = await open({ directory: ${JSON.stringify(data)} })
      console.log((await read.keyspace('accounts').get('alice')).value.balance)
      await read.close()
    `
    const { stdout } = await execute(process.execPath, ['--input-type=module', '--eval', program], {
      cwd: project,
    })
    expect(stdout.trim()).toBe('90')
  }

  async function importsEverything(): Promise<void> {
    const entries = await entryPoints()
    const program = entries.map((entry) => `await compare('${entry}')`).join('\n')
    const compare = `
      import { createRequire } from 'node:module'
      async function compare(entry) {
        const [imported, required] = [await import(entry), createRequire(import.meta.url)(entry)]
        const names = Object.keys(required)
        console.log(names.length > 0 && names.every((name) => imported[name] === required[name]))
      }
    `
    const { stdout } = await execute(process.execPath, ['--input-type=module', '--eval', compare + program], {
      cwd: project,
    })
    expect(stdout.trim().split('\n')).toEqual(entries.map(() => 'true'))
  }
})

/** A history of one register, whose last read returns a value that had been overwritten. */
const staleRead = [
  '{:process 0, :type :invoke, :f :write, :value 1}',
  '{:process 0, :type :ok, :f :write, :value 1}',
  '{:process 0, :type :invoke, :f :write, :value 2}',
  '{:process 0, :type :ok, :f :write, :value 2}',
  '{:process 1, :type :invoke, :f :read, :value nil}',
  '{:process 1, :type :ok, :f :read, :value 1}',
].join('\n')

/** The example from `docs/testing/fault-injection.md`. */
const suite = `
import { expect, test } from 'vitest'
import { testCluster } from 'dure/testing'

for (const simulated of [false, true]) {
  test('survives its leader, simulated: ' + simulated, async ({ onTestFailed }) => {
    const cluster = await testCluster({ simulated, onTestFailed })
    try {
      const counts = (await cluster.open()).keyspace('counts')
      await counts.put('a', 1)
      await cluster.kill(await cluster.leader())
      await counts.put('a', 2)
      expect((await counts.get('a')).value).toBe(2)
    } finally {
      await cluster.close()
    }
  })
}
`

/** The system's npm, as a user would run it. Its shim runs on any Node version. */
async function npm(args: readonly string[], cwd: string): Promise<string> {
  const { stdout } = await execute('npm', args, {
    cwd,
    shell: process.platform === 'win32',
    maxBuffer: 64 << 20,
  })
  return stdout
}
