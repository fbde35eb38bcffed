/**
 * A counter held in the state of a CommonJS module.
 */
let count = 0

exports.next = () => ++count
