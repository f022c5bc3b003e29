// connect-redis exports itself only for import, which ignores NODE_PATH. So its folder is required instead.
const { existsSync } = require('fs'), { join } = require('path');
const folders = require.resolve.paths('connect-redis').map((folder) => join(folder, 'connect-redis'));
module.exports = require(folders.find(existsSync) ?? 'connect-redis');
