import { isTest, type SourceFile } from '../../../support/project/source-file.ts'
import { packageEntries, programs } from '../architecture.ts'

/** Every file is reached from an entry, a program or a test. */
export function checkDeadFiles(files: readonly SourceFile[]): string[] {
  const reached = reachedFrom(files, isRoot)
  return files
    .filter(({ path }) => !reached.has(path))
    .map(({ path }) => `${path} is reached from no entry, program or test: use it or remove it`)
}

/** Under `src/`, what only tests use is in a folder called `testing`, which is not published. */
export function checkTestOnlyFiles(files: readonly SourceFile[]): string[] {
  const isProduct = (path: string) => path.startsWith('src/') && !isTest(path)
  const reached = reachedFrom(files, (path) => isProduct(path) && isRoot(path))
  return files
    .filter(({ path }) => isProduct(path) && !reached.has(path))
    .map(({ path }) => `${path} is not part of the package: move it to a testing/ folder`)
}

function reachedFrom(files: readonly SourceFile[], isStart: (path: string) => boolean): Set<string> {
  const byPath = new Map(files.map((file) => [file.path, file]))
  const reached = new Set([...byPath.keys()].filter(isStart))
  for (const path of reached) for (const { from } of byPath.get(path)?.imports ?? []) reached.add(from)
  return reached
}

/** Every export is used by another file, or is part of what its own file offers (a type in an exported signature). */
export function checkUnusedExports(files: readonly SourceFile[]): string[] {
  const taken = new Map<string, Set<string>>()
  for (const { imports } of files) {
    for (const { from, names } of imports) {
      const all = taken.get(from) ?? new Set()
      taken.set(from, all)
      for (const name of names) all.add(name)
    }
  }
  return files
    .filter(({ path }) => !isEntry(path))
    .flatMap(({ path, exports }) => {
      const used = taken.get(path) ?? new Set()
      if (used.has('*')) return []
      return exports
        .filter(({ name, isType, usesInside }) => !used.has(name) && !(isType && usesInside > 0))
        .map(
          ({ name, line }) =>
            `${path}:${line} exports ${name}, which no other file takes: drop the export or the code`,
        )
    })
}

const isEntry = (path: string) => packageEntries.includes(path) || programs.includes(path)
const isPageEntry = (path: string) => /\/page\/main\.tsx?$/.test(path)
/** The site finds figures and stand-ins for Node's modules by their names. */
const isFigureEntry = (path: string) =>
  /^docs\/.*\/(figure\.tsx|common\/(mount\.ts|css\.d\.ts|node\/.*))$/.test(path)
const isRoot = (path: string) =>
  isEntry(path) ||
  isPageEntry(path) ||
  isFigureEntry(path) ||
  path.endsWith('.test.ts') ||
  path.startsWith('examples/')
