/** The nesting limit: far more than any tool records, and far less than the stack allows. */
export const nestingMax = 256
