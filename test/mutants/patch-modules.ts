import { registerHooks } from 'node:module'
import { applyPatch } from './apply-patch.ts'
import { readSource } from './mutated-copy.ts'

/**
 * Applies a patch to the modules that this process imports from now on. That is much cheaper than `makeCopy`, because
 * all other modules come from the compile cache. It does not reach other threads or processes.
 */
export function patchModules(patch: string): void {
  const sources = new Map(
    [...applyPatch(patch, readSource)].map(([path, text]) => [
      new URL(`../../${path}`, import.meta.url).href,
      text,
    ]),
  )
  registerHooks({
    load(url, context, next) {
      const loaded = next(url, context)
      return { ...loaded, source: sources.get(url) ?? loaded.source }
    },
  })
}
