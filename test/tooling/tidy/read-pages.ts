import { globSync, readFileSync } from 'node:fs'
import { dirname, join } from 'node:path/posix'
import type { Import, SourceFile } from '../../support/project/source-file.ts'

/**
 * What runs in a browser and is compiled by itself, as far as the rest of the project has to know: what it takes from others, and how long
 * it is.
 */
export const readPages = (root: string): SourceFile[] =>
  globSync(['src/**/page/**/*.{ts,tsx}', 'docs/.vitepress/figures/**/*.{ts,tsx}'], { cwd: root })
    .map((path) => path.replaceAll('\\', '/'))
    .map((path) => {
      const text = readFileSync(join(root, path), 'utf8')
      return { path, text, imports: importsOf(path, text), exports: [], globals: [], members: [] }
    })

function importsOf(path: string, text: string): Import[] {
  const statements = text.matchAll(/^import (?:type )?\{([^}]*)\} from '(\.[^']*)'/gm)
  return [...statements].map(([, names, from]) => ({
    from: join(dirname(path), from!),
    line: 1,
    typeOnly: false,
    names: names!.split(',').flatMap(
      (name) =>
        name
          .trim()
          .replace(/^type /, '')
          .split(' as ')[0] || [],
    ),
    reexport: false,
  }))
}
