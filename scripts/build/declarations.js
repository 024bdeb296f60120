// Writes the declarations that the entries reach into dist/types.
import { execFile } from 'node:child_process'
import { copyFileSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { promisify } from 'node:util'
import { root } from '../paths.js'
import { entryNames } from './layout.js'
import { reachableDeclarations } from './reachable-declarations.js'

export async function writeDeclarations(dist) {
  const emitted = mkdtempSync(join(tmpdir(), 'dure-declarations-'))
  try {
    await emit(emitted)
    rmSync(join(dist, 'types'), { recursive: true, force: true })
    copyReachable(emitted, join(dist, 'types'))
  } finally {
    rmSync(emitted, { recursive: true, force: true })
  }
  // Both module formats can import CommonJS declarations. One copy also keeps classes with private fields assignable between them.
  writeFileSync(join(dist, 'types/package.json'), '{ "type": "commonjs" }\n')
  // Only the entries exist in both formats, as in the code. Otherwise `import dure from 'dure'` would compile, and then fail to load.
  for (const name of entryNames) {
    const entry = join(dist, 'types/entries', name)
    copyFileSync(`${entry}.d.ts`, `${entry}.d.mts`)
  }
}

/**
 * `npm run check` checks the types; skipping that here halves the time. It compiles the tests against declarations with the
 * internal members, so `stripInternal` is not in tsconfig.build.json.
 */
async function emit(outDir) {
  const compiler = join(root, 'node_modules/typescript/bin/tsc')
  const args = ['-p', join(root, 'tsconfig.build.json'), '--noCheck', '--stripInternal', '--outDir', outDir]
  await promisify(execFile)(process.execPath, [compiler, ...args]).catch((cause) => {
    throw new Error(`tsc could not write the declarations:\n${cause.stdout}`, { cause })
  })
}

function copyReachable(from, to) {
  const entries = entryNames.map((name) => join('entries', `${name}.d.ts`))
  for (const [path, text] of reachableDeclarations(from, entries)) {
    mkdirSync(dirname(join(to, path)), { recursive: true })
    writeFileSync(join(to, path), text)
  }
}
