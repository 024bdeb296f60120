import { execFileSync } from 'node:child_process'
import { existsSync, rmSync, symlinkSync } from 'node:fs'
import { join } from 'node:path'
import { temporaryDirectory } from '../temporary-directory.ts'

const root = join(import.meta.dirname, '../../..')

/** Extracts a commit of this clone's history into a temporary directory, which uses the packages of this checkout. */
export function checkOut(commit: string): { readonly directory: string } & Disposable {
  const archive = execFileSync('git', ['archive', commit], { cwd: root, maxBuffer: 1 << 28 })
  const directory = temporaryDirectory('release')
  execFileSync('tar', ['-x', '-C', directory], { input: archive })
  symlinkSync(join(root, 'node_modules'), join(directory, 'node_modules'), 'junction')
  // A node imports browser pages that are generated. Up to 0.8.0, the script was in bin/.
  for (const script of ['bin/build-pages.js', 'scripts/build/build-pages.js'].map((path) =>
    join(directory, path),
  ))
    if (existsSync(script)) execFileSync(process.execPath, [script])
  return { directory, [Symbol.dispose]: () => rmSync(directory, { recursive: true, force: true }) }
}
