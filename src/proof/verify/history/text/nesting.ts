/**
 * The maximum nesting depth of values in a history file. It is far more than any tool records, and low enough that the
 * recursive parsers cannot overflow the stack.
 */
export const nestingMax = 256
