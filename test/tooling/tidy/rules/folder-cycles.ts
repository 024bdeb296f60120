import { isTest, type SourceFile } from '../../../support/project/source-file.ts'

/** One folder's dependency on a sibling folder, with the first import that causes it. */
interface Dependency {
  readonly from: string
  readonly to: string
  readonly example: string
}

/**
 * Sibling folders of `src/` depend on each other in one direction, at every depth. A folder includes everything below
 * it. Type-only and dynamic imports count; tests and the files directly in the parent folder do not.
 */
export function checkFolderCycles(files: readonly SourceFile[]): string[] {
  const dependencies = siblingDependencies(files)
  const problems = new Map<string, string>()
  for (const dependency of dependencies) {
    const { from } = dependency
    const cycle = shortestCycle(dependency, dependencies)
    if (cycle === undefined) continue
    const folders = cycle.map((step) => step.from)
    const key = folders.toSorted().join()
    if (problems.has(key)) continue
    const examples = cycle.map(({ example }) => example).join('; ')
    problems.set(
      key,
      `folder cycle: ${[...folders, from].join(' → ')} (${examples}). Move what they share into the lower folder, or below both.`,
    )
  }
  return [...problems.values()]
}

function siblingDependencies(files: readonly SourceFile[]): Dependency[] {
  const dependencies = new Map<string, Dependency>()
  for (const { path, imports } of files) {
    if (!path.startsWith('src/') || isTest(path)) continue
    for (const { from: imported, line, isUrl } of imports) {
      if (isUrl || !imported.startsWith('src/')) continue
      const siblings = siblingFolders(path, imported)
      if (siblings === undefined || dependencies.has(siblings.join())) continue
      const [from, to] = siblings
      dependencies.set(siblings.join(), { from, to, example: `${path}:${line} imports ${imported}` })
    }
  }
  return [...dependencies.values()]
}

/** The two folders at which the paths diverge. Undefined if one file's folder contains the other file. */
function siblingFolders(path: string, other: string): [string, string] | undefined {
  const left = path.split('/').slice(0, -1)
  const right = other.split('/').slice(0, -1)
  const depth = left.findIndex((name, i) => name !== right[i])
  if (depth === -1 || depth === right.length) return undefined
  return [left.slice(0, depth + 1).join('/'), right.slice(0, depth + 1).join('/')]
}

/** Searches breadth-first for a way back to the folder at which `first` starts. */
function shortestCycle(first: Dependency, dependencies: readonly Dependency[]): Dependency[] | undefined {
  const routes = new Map([[first.to, [first]]])
  for (const [folder, route] of routes) {
    if (folder === first.from) return route
    for (const next of dependencies) {
      if (next.from === folder && !routes.has(next.to)) routes.set(next.to, [...route, next])
    }
  }
  return undefined
}
