// Preloaded into a command. Kills it where it reports a step, or an action within one, that KILLED_AT does not list yet.
const passed = JSON.parse(process.env.KILLED_AT);
let remaining = Number(process.env.KILL_STRIDE);
const write = process.stderr.write.bind(process.stderr);
process.stderr.write = (line, ...rest) => {
  const point = /^(?:\[\d+\/\d+\] .*| +(?:Start the member|The old data|Convert the|Replace the)|STATE)/
    .exec(line)?.[0]
    .replace(/^\[.*?\]/, '');
  if (point === undefined || passed.includes(point)) return write(line, ...rest);
  require('node:fs').writeSync(2, `${String(line)}passed:${point}\n`);
  if (--remaining === 0) process.kill(process.pid, 'SIGKILL');
  return true;
};
