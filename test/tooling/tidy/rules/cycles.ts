import type { SourceFile } from '../../../support/project/source-file.ts'

/** No file imports itself through other files. Type-only and dynamic imports count: they tie files together for the reader too. */
export function checkCycles(files: readonly SourceFile[]): string[] {
  const byPath = new Map(files.map((file) => [file.path, file]))
  const finished = new Set<string>()
  const stack: string[] = []
  const cycles: string[] = []

  function visit(path: string): void {
    if (finished.has(path)) return
    if (stack.includes(path)) {
      const cycle = [...stack.slice(stack.indexOf(path)), path].join(' → ')
      cycles.push(`import cycle: ${cycle}. Move what they share into its own file, or use an interface.`)
      return
    }
    stack.push(path)
    for (const { from, isUrl } of byPath.get(path)?.imports ?? []) if (!isUrl) visit(from)
    stack.pop()
    finished.add(path)
  }

  for (const { path } of files) visit(path)
  return cycles
}
