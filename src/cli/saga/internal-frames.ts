import { join, sep } from 'node:path'
import { pathToFileURL } from 'node:url'
import { findOwnRoot } from '../init/own-package.ts'

const FRAME = /^ +at /
const INSTALLED_OR_NODE = /node_modules[\\/](dure|@opentelemetry[\\/]api)[\\/]|[( ]node:/

/** Removes the frames of Dure, of its tracing and of Node from the lines of a stack, because they hide the application's own. */
export function withoutInternalFrames(lines: readonly string[]): string[] {
  // In a clone, Dure is not below node_modules. A frame names its file by a path or by a URL.
  const root = findOwnRoot()
  const folders = root === undefined ? [] : [join(root, 'src', sep), join(root, 'dist', sep)]
  const ownPaths = folders.flatMap((folder) => [folder, pathToFileURL(folder).href])
  const isInternal = (frame: string): boolean =>
    INSTALLED_OR_NODE.test(frame) || ownPaths.some((path) => frame.includes(path))
  return lines.filter((line) => !(FRAME.test(line) && isInternal(line)))
}
