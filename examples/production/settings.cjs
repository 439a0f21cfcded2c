// Every process reads ~/shop.env when it starts. So a reload applies changes, and PM2 never stores the secret.
const { isUtf8 } = require('node:buffer');
const { readFileSync } = require('node:fs');
const { homedir } = require('node:os');
const { isAbsolute, join, resolve } = require('node:path');
const { parseEnv, TextDecoder } = require('node:util');

const file = join(homedir(), 'shop.env');
const bytes = readFileSync(file);
if (!isUtf8(bytes) || bytes.includes(0)) throw new Error(`save ${file} as UTF-8`);
// The decoder drops a byte order mark. In Node.js 20, parseEnv takes a stray line for a part of the next name.
const settings = parseEnv(new TextDecoder().decode(bytes).replace(/^[ \t]+/gm, ''));
if (Object.keys(settings).some((name) => !/^[a-z_]\w*$/i.test(name)))
  throw new Error(`each line of ${file} must be NAME=value or a comment`);
for (const name of ['NAME', 'PEERS', 'SECRET', 'DATA_DIR', 'MEMORY_MIB', 'METRICS_PORT', 'CONSOLE_PORT'])
  if (!settings[name]) throw new Error(`set ${name} in ${file}`);
if (!isAbsolute(settings.DATA_DIR)) throw new Error(`DATA_DIR in ${file} must be an absolute path`);
if (!['pm2', 'systemd'].includes(settings.MANAGER)) throw new Error(`MANAGER in ${file} must be pm2 or systemd`);
// The AWS SDK reads these files after the application has changed the working directory.
for (const [name, value] of Object.entries(settings))
  if (/^AWS_\w+_FILE$/.test(name) && /^[^~]/.test(value)) settings[name] = resolve(homedir(), value);

const peers = Object.fromEntries(settings.PEERS.split(',').map((peer) => peer.split('=')));
if (!peers[settings.NAME]) throw new Error(`NAME in ${file} must be one of the names in PEERS`);
const address = new URL(peers[settings.NAME]);

module.exports = { settings, peers, address };

// host.sh evaluates this output, because bash would read the file itself differently.
if (require.main === module)
  for (const [name, value] of Object.entries({ ...settings, address: address.hostname }))
    console.log(`${name}='${value.replaceAll("'", "'\\''")}'`);
