import { readFileSync } from 'node:fs'
import { join } from 'node:path'

/** From the `exports` of package.json: each import specifier and its source file. */
export function entriesOf(root: string): [specifier: string, file: string][] {
  const { exports } = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8'))
  return Object.entries<{ default?: string }>(exports).flatMap(([path, { default: built }]) =>
    built === undefined
      ? []
      : [[path.replace('.', 'dure'), join(root, built.replace('dist', 'src').replace(/js$/, 'ts'))]],
  )
}
