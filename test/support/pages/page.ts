import { execFile } from 'node:child_process'
import { globSync } from 'node:fs'
import { readFile, symlink, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { promisify } from 'node:util'
import { temporaryDirectory } from '../temporary-directory.ts'

const execute = promisify(execFile)
const root = join(import.meta.dirname, '../../..')

export const readPage = (path: string): Promise<string> => readFile(join(root, path), 'utf8')

/** The Markdown files in a folder and below it, relative to the root. docs/source holds a template of the site, not pages. */
export const listPages = (folder: string, checkout = root): string[] =>
  globSync(`${folder}/**/*.md`, { cwd: checkout, exclude: ['**/node_modules', 'docs/source'] })
    .map((path) => path.replaceAll('\\', '/'))
    .toSorted()

export interface CodeBlock {
  readonly language: string
  readonly code: string
}

export const codeBlocks = (page: string): CodeBlock[] =>
  [...page.matchAll(/^```(\w*)\n(.*?)^```$/gms)].map(([, language, code]) => ({
    language: language!,
    code: code!,
  }))

export const isScript = ({ language }: CodeBlock): boolean => language === 'ts' || language === 'js'

/** Pages leave their clients open, as an application does. This closes them at the end, so that the program exits. */
export function withClose(code: string): string {
  const clients = code.match(/(?<=^const )\w+(?= = await open(Stores)?\()/gm) ?? []
  const leftOpen = clients.filter((name) => !code.includes(`\nawait ${name}.close(`))
  return code + leftOpen.map((name) => `\nawait ${name}.close()`).join('')
}

/** The TypeScript and JavaScript blocks of a page, as one program, followed by the code of `after`. */
export const programOf = (page: string, after = ''): string =>
  withClose(
    codeBlocks(page)
      .filter(isScript)
      .map(({ code }) => code)
      .join('\n') + after,
  )

/** The expected output, taken from comments such as `console.log(value) // { balance: 90 }`. */
export const toldOutput = (code: string): string =>
  [...code.matchAll(/console\.log\(.*\) +\/\/ (.+)$/gm)].map(([, told]) => `${told}\n`).join('')

export interface RunOptions {
  /** The checkout whose sources are `dure`; this one by default. */
  readonly checkout?: string
  /** A module that is loaded before the program. */
  readonly preload?: URL
  /** Further environment variables. */
  readonly env?: Readonly<Record<string, string>>
  readonly timeoutMs?: number
}

/** Runs a page's program as a reader would, in a directory that contains only packages. */
export async function runProgram(
  name: string,
  code: string,
  { checkout = root, preload, env, timeoutMs = 240_000 }: RunOptions = {},
): Promise<string> {
  const importSources = pathToFileURL(join(checkout, 'test/support/releases/import-sources.ts'))
  const imports = [importSources, ...(preload ? [preload] : [])].flatMap(({ href }) => ['--import', href])
  return inProject({ [name]: code }, async (directory) => {
    const { stdout } = await execute(process.execPath, [...imports, name], {
      cwd: directory,
      env: { ...process.env, ...env, NODE_COMPILE_CACHE: join(root, 'node_modules/.cache/compiled') },
      timeout: timeoutMs,
      // A program may handle SIGTERM, and then exit as if it had succeeded.
      killSignal: 'SIGKILL',
    })
    return stdout
  })
}

/** Type-checks programs, given by file name, against the sources of a checkout. Returns the compiler's errors. */
export function compilePrograms(
  programs: Readonly<Record<string, string>>,
  checkout = root,
): Promise<string> {
  const entries = [join(checkout, 'src/entries/*.ts')]
  const compilerOptions = {
    paths: { dure: [join(checkout, 'src/entries/index.ts')], 'dure/*': entries, 'dure/engines/*': entries },
    typeRoots: [join(root, 'node_modules/@types')],
    noUnusedLocals: false,
    noUnusedParameters: false,
  }
  const files = Object.keys(programs)
  const settings = { extends: join(root, 'tsconfig.json'), compilerOptions, files, include: [] }
  const project = { 'package.json': '{"type":"module"}', 'tsconfig.json': JSON.stringify(settings) }
  return inProject({ ...programs, ...project }, (cwd) =>
    execute(
      process.execPath,
      [join(root, 'node_modules/typescript/bin/tsc'), '--singleThreaded', '-p', '.'],
      {
        cwd,
        maxBuffer: 1 << 26,
      },
    ).then(
      ({ stdout }) => stdout,
      (error) => {
        // A compiler that crashed or was killed has not found the programs to be correct.
        if (typeof error.code !== 'number' || !/error TS\d+/.test(error.stdout)) throw error
        return error.stdout
      },
    ),
  )
}

async function inProject<Result>(
  files: Readonly<Record<string, string>>,
  use: (directory: string) => Promise<Result>,
): Promise<Result> {
  const directory = temporaryDirectory('page')
  await symlink(join(root, 'node_modules'), join(directory, 'node_modules'), 'junction')
  for (const [name, text] of Object.entries(files)) await writeFile(join(directory, name), text)
  return await use(directory)
}
